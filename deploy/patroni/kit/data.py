"""
The data directory of a standby. While a copy or a rewind is incomplete, a marker makes it count as empty, so that it
never starts, votes or leads. Its files are deleted only when a primary is ready to replace them.
"""
import logging
import os
import shutil
import subprocess

from patroni.postgresql import Postgresql
from patroni.postgresql.bootstrap import Bootstrap
from patroni.postgresql.misc import fsync_dir
from patroni.postgresql.rewind import Rewind

import wal
from override import override
from settings import KIT, PGDATA, ROLE

log = logging.getLogger("trireme")

# A FIFO, because pg_rewind deletes all files and folders that the primary lacks.
MARKER = PGDATA / ".incomplete"
# pg_basebackup needs an empty folder, and PGDATA may be a mount point.
COPY = PGDATA / ".copy"

# An existing role may have members, so it is replaced. It cannot be dropped if a user has granted it a privilege.
# Single-user mode reads one statement from each line.
CREATE_ROLE = f"""SET search_path = pg_catalog
DO $$ BEGIN IF EXISTS (SELECT FROM pg_shdepend WHERE refobjid = to_regrole('{ROLE}')) THEN \
  ALTER ROLE {ROLE} NOSUPERUSER NOREPLICATION NOLOGIN; \
  EXECUTE 'ALTER ROLE {ROLE} RENAME TO {ROLE}_' || txid_current(); \
END IF; END $$
DROP ROLE IF EXISTS {ROLE}
CREATE ROLE {ROLE} SUPERUSER REPLICATION LOGIN
"""


def is_complete():
    return not MARKER.exists()


def mark_incomplete():
    if is_complete():
        os.mkfifo(MARKER)
    fsync_dir(PGDATA)


def mark_complete():
    fsync_dir(PGDATA)
    MARKER.unlink()
    fsync_dir(PGDATA)


def can_copy_from(postgresql, leader):
    """Whether the lock's holder runs as a primary and accepts a standby."""
    if not leader or not leader.conn_url:
        return False
    if not Rewind.check_leader_is_not_in_recovery(leader.conn_kwargs(postgresql.config.superuser)):
        return False
    try:
        with postgresql.get_replication_connection_cursor(**leader.conn_kwargs()):
            return True
    except Exception as error:
        log.warning("failed to connect to the primary for replication: %s", error)
        return False


def prepare_seed(parameters):
    """Makes the data that of a primary with the members' role. It may be a backup of a standby."""
    (PGDATA / "standby.signal").unlink(missing_ok=True)
    options = [f"--{name}={value}" for name, value in parameters.items()]
    overrides = ["--exit_on_error=on", "--synchronous_commit=local", "--default_transaction_read_only=off"]
    command = [KIT / "server", "--single", *options, *overrides, "postgres"]
    subprocess.run(command, input=CREATE_ROLE, text=True, stdout=subprocess.DEVNULL, check=True)


@override(Postgresql)
def data_directory_empty(original, self):
    return not is_complete() or original(self)


@override(Postgresql)
def remove_data_directory(_original, self):
    self.set_role("uninitialized")
    mark_incomplete()


@override(Rewind)
def pg_rewind(original, self, connection):
    is_futile = wal.is_gone_for_rewind(self._postgresql.controldata(), connection)
    mark_incomplete()
    if is_futile:
        log.warning("the primary has removed the WAL that a rewind needs, copying it instead")
        return False
    succeeded = original(self, connection)
    if succeeded:
        mark_complete()
        self._postgresql.configure_server_parameters()
    return succeeded


@override(Bootstrap)
def create_replica(original, self, leader):
    return original(self, leader) if can_copy_from(self._postgresql, leader) else 1


@override(Bootstrap)
def basebackup(_original, self, connection, environment, _options):
    mark_incomplete()
    for entry in set(PGDATA.iterdir()) - {MARKER, PGDATA / "lost+found"}:
        if entry.is_dir() and not entry.is_symlink():
            shutil.rmtree(entry)
        else:
            entry.unlink()
    command = ["pg_basebackup", "-D", str(COPY), "--wal-method=stream", "--checkpoint=fast", "-d", connection]
    if self._postgresql.cancellable.call(command, env=environment) != 0:
        return 1
    for entry in COPY.iterdir():
        entry.rename(PGDATA / entry.name)
    COPY.rmdir()
    PGDATA.chmod(0o700)
    mark_complete()
    return 0
