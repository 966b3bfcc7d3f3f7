"""Runs Patroni as a member. The arguments are those of `postgres`. See ../DESIGN.md."""
import json
import logging
import multiprocessing
import os
import signal
import sys
import threading
import time

from patroni import global_config
from patroni.__main__ import Patroni
from patroni.api import RestApiHandler
from patroni.config import Config
from patroni.daemon import abstract_main
from patroni.postgresql.config import ConfigHandler
from patroni.postgresql.sync import SyncHandler

import data
import election
import lock
import settings
import wal
from disk import DiskWatchdog
from override import override
from settings import KIT, PGDATA, ROLE, RUN, SHARED

log = logging.getLogger("trireme")

MEMBER = {key: os.environ.pop(f"TRIREME_MEMBER_{key}") for key in "NAME NAMESPACE IP SCOPE SEED PASSWORD".split()}
GIVEN = settings.parse_arguments(sys.argv[1:])
# Users set these for their healthcheck. They would override the settings of the members' connections.
CLIENT_VARIABLES = "PGPASSWORD PGPASSFILE PGOPTIONS PGSERVICE PGSSLMODE PGHOSTADDR PGTARGETSESSIONATTRS".split()

CHECK_SECONDS = 10
# After this many checks without progress, a standby copies the primary again. Recovery after a crash shows no progress.
STUCK_CHECKS = {"running": 3, "other": 60}


class Member(Patroni):
    def __init__(self, config):
        self.has_led = False
        self.altered = None
        super().__init__(config)
        election.await_renewal(self.ha)
        threading.Thread(target=self.supervise, daemon=True).start()
        DiskWatchdog(self).start()

    @property
    def tags(self):
        """Patroni adds them to the member's report, where libs/contracts/src/volumes/member-workload.ts reads them."""
        return {**super().tags, "altered": self.altered, "votes": True}

    def ensure_unique_name(self, cluster):
        """Runs before PostgreSQL. The original takes any pod at this member's earlier address for a duplicate."""
        if cluster.config is None:
            sys.exit(f"error: standbys: the generation {MEMBER['SCOPE']} has ended or not begun")
        if cluster.initialize is None and data.is_complete():
            if MEMBER["SEED"] != "true":
                sys.exit("error: standbys: only the data of the seed may start a generation")
            # Patroni starts the seed as a standby, which refuses WAL that was written with wal_level=minimal.
            data.prepare_seed({**GIVEN, **settings.server_parameters(GIVEN)})

    def apply_dynamic_configuration(self, cluster):
        """Without a section `bootstrap`, Patroni never runs initdb."""
        self.config.set_dynamic_configuration(cluster.config if cluster.config.data else SHARED)
        self.dcs.reload_config(self.config)

    def schedule_next_run(self):
        if self.is_primary() and self.ha.has_lock(False):
            try:
                self.lead(self.ha.cluster)
            except Exception as error:
                log.warning("failed to apply the settings of a primary: %r", error)
        election.hurry(self)
        super().schedule_next_run()

    def is_primary(self):
        return self.ha.is_leader() and (self.postgresql.role, self.postgresql.state) == ("primary", "running")

    def lead(self, cluster):
        if not self.has_led:
            self.postgresql.bootstrap.create_or_update_role(ROLE, MEMBER["PASSWORD"], [])
            self.has_led = True
            # If the user has lowered a limit such as max_connections, a standby had to start with the old value.
            if self.postgresql.pending_restart_reason:
                self.ha.restart({}, run_async=True)
        # From the first standby on, no commit succeeds without one. Until then, the first copy would block all writes.
        is_strict = bool(cluster.config.data.get("synchronous_mode_strict") or cluster.sync.voters)
        wanted = {**SHARED, "synchronous_mode_strict": is_strict}
        if cluster.config.data != wanted and not self.ha.failsafe_is_active():
            self.dcs.set_config_value(json.dumps(wanted), cluster.config.version)

    def supervise(self):
        """Does the work that may block, outside the loop that renews the lock."""
        position, checks = None, 0
        while True:
            try:
                lock.discover_servers(self.dcs, MEMBER["NAME"])
                self.altered = settings.altered_parameters(MEMBER["PASSWORD"]) if data.is_complete() else None
                previous, position = position, self.stalled_position()
                checks = checks + 1 if position is not None and position == previous else 0
                if position is not None and (checks >= STUCK_CHECKS[position[0]] or self.is_wal_gone()):
                    log.warning("standby cannot stream, copying the primary: %s", self.ha.reinitialize() or "started")
                    checks = 0
            except Exception as error:
                position = None
                log.warning("failed to check the member: %r", error)
            time.sleep(CHECK_SECONDS)

    def stalled_position(self):
        """Returns the state and WAL position of a standby that does not stream although the primary would accept it."""
        cluster = self.dcs.cluster
        if not cluster or cluster.is_unlocked() or cluster.leader.name == MEMBER["NAME"] or not data.is_complete():
            return None
        status = cluster.get_member(MEMBER["NAME"], False).data
        if status.get("replication_state") == "streaming" or not data.can_copy_from(self.postgresql, cluster.leader):
            return None
        return ("running", status.get("xlog_location")) if status.get("state") == "running" else ("other", None)

    def is_wal_gone(self):
        primary = self.dcs.cluster.leader.conn_kwargs(self.postgresql.config.superuser)
        try:
            return wal.is_gone_for_standby(self.postgresql.controldata(), primary)
        except Exception as error:
            log.warning("failed to compare the WAL with the primary's: %r", error)
            return False

    def setup_signal_handlers(self):
        super().setup_signal_handlers()
        for number in (signal.SIGINT, signal.SIGQUIT):
            signal.signal(number, self.sigterm_handler)

    def sigterm_handler(self, *_):
        """Patroni's shutdown hands the lock over. A checkpoint before it, while writes go on, shortens the pause."""
        if not hasattr(self, "ha") or not self.is_primary():
            return super().sigterm_handler()

        def hand_over():
            self.postgresql.checkpoint()
            self.api_sigterm()
            self.ha.wakeup()

        threading.Thread(target=hand_over, daemon=True).start()

    def _shutdown(self):
        """Patroni would leave the port of its stopped API open, and the standbys' election would wait 2 s for it."""
        self.api.shutdown()
        self.api.server_close()
        super()._shutdown()


def report_readiness(handler):
    """`GET /ready`. Patroni's `/readiness` also passes for a standby that cannot replicate."""
    status = handler.get_postgresql_status()
    is_primary = status["state"] == "running" and handler.server.patroni.is_primary()
    is_ready = is_primary or status.get("replication_state") == "streaming"
    handler.write_response(200 if is_ready else 503, status["role"], "text/plain")


@override(ConfigHandler)
def get_server_parameters(original, self, config):
    """Each member takes its parameters from its own pod, so that an update and a rollback change them as usual."""
    own = settings.server_parameters(GIVEN) if data.is_complete() else {}
    return original(self, {**config, "parameters": {**config["parameters"], **own}})


@override(SyncHandler)
def set_synchronous_standby_names(original, self, names, count=None):
    """Despite strict mode, Patroni 4.0 would let the last member that stopped lead without synchronous standbys."""
    original(self, names, max(count or 0, global_config.min_synchronous_nodes) or count)


def without_repeats():
    """Returns a filter for Patroni's line about each cycle."""
    last = [None]

    def is_new(record):
        previous, last[0] = last[0], record.getMessage()
        return previous != last[0]
    return is_new


def main():
    for name in CLIENT_VARIABLES:
        os.environ.pop(name, None)
    multiprocessing.set_executable(KIT / "python")
    RestApiHandler.do_GET_ready = report_readiness
    # The cache would stay in the volume, and carry strict mode into the next generation.
    Config._load_cache = Config.save_cache = lambda _self: None
    logging.getLogger("patroni.__main__").addFilter(without_repeats())
    # It is of an earlier container, and may name a process of this one: a plain PostgreSQL has the ID 1.
    (PGDATA / "postmaster.pid").unlink(missing_ok=True)
    config = settings.patroni_settings(MEMBER, GIVEN)
    # Crash recovery and a rewind read this file before Patroni first writes it.
    (RUN / "postgresql.conf").write_text(f"include '{config['postgresql']['custom_conf']}'\n")
    os.environ[Config.PATRONI_CONFIG_VARIABLE] = json.dumps(config)
    abstract_main(Member, "")
