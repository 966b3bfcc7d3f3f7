"""
Ends a member whose volume completes no synced write, so that the others treat it like a machine that has died.
Patroni's loop does not write to the volume, and would renew the lock of a primary that cannot commit.
"""
import contextlib
import errno
import logging
import os
import tempfile
import threading
import time

import psutil

from settings import PGDATA, SHARED

log = logging.getLogger("trireme")

TICK_SECONDS = 1
# Ticks are counted in place of time, so that a paused or starved process does not blame its disk.
STALLED_TICKS = SHARED["ttl"]
BLOCK = bytes(4096)
# A release fails if the loop renews the lock at the same time. After the last attempt, the lock expires by itself.
RELEASE_ATTEMPTS = 3


class DiskWatchdog:
    """One thread writes, and may block forever. Another counts, and never touches the volume."""

    def __init__(self, patroni):
        self.patroni = patroni
        self.init = psutil.Process(os.getppid())
        self.ticks = 0
        self.error = None

    def start(self):
        for target in (self.write, self.watch):
            threading.Thread(target=target, daemon=True).start()

    def write(self):
        """The file has no name, so no copy or backup contains it. Overwriting it needs no free block."""
        while True:
            try:
                with tempfile.TemporaryFile(dir=PGDATA, buffering=0) as file:
                    while True:
                        os.pwrite(file.fileno(), BLOCK, 0)
                        os.fdatasync(file.fileno())
                        self.ticks, self.error = 0, None
                        time.sleep(TICK_SECONDS)
            except OSError as error:
                self.error = error
                # A full disk refuses a new file, but PostgreSQL may still commit in the files that it has.
                if error.errno == errno.ENOSPC:
                    self.ticks = 0
                time.sleep(TICK_SECONDS)

    def watch(self):
        while self.ticks <= STALLED_TICKS or not self.is_in_service():
            time.sleep(TICK_SECONDS)
            self.ticks += 1
        try:
            log.error("the volume completes no write, ending the member: %s", self.error or "its disk has stalled")
            self.kill_server()
            any(self.patroni.dcs.delete_leader(None) for _ in range(RELEASE_ATTEMPTS))
            # Lets Patroni's thread write the log.
            time.sleep(TICK_SECONDS / 10)
        finally:
            os._exit(1)

    def is_in_service(self):
        """A copy may keep a slow disk busy for long, and nothing depends on that member yet."""
        return self.patroni.ha.is_leader() or self.patroni.postgresql.state == "running"

    def kill_server(self):
        """
        Does not wait for the processes. One that is blocked in the kernel dies before it runs again, so it acknowledges
        no commit after the lock is released.
        """
        done = {psutil.Process()}
        while found := set(self.init.children(recursive=True)) - done:
            for process in found:
                with contextlib.suppress(psutil.NoSuchProcess):
                    process.kill()
            done |= found
