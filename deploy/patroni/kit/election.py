"""
The election of a primary. A standby votes only after it has stopped receiving, and receives nothing more until the
lock changes. ../DESIGN.md explains why no acknowledged commit is then lost.
"""
import contextlib
import logging
import threading
import time

from patroni import psycopg
from patroni.api import RestApiHandler
from patroni.exceptions import DCSError
from patroni.ha import Ha
from patroni.postgresql.config import ConfigHandler
from patroni.postgresql.connection import get_connection_cursor
from patroni.request import PatroniRequest
from patroni.utils import polling_loop
from urllib3 import Timeout

from override import override
from settings import SHARED

log = logging.getLogger("trireme")

POLL_SECONDS = 0.05
STOP_SECONDS = 1
RENEWAL_SECONDS = 2 * SHARED["loop_wait"]
# A kernel accepts a connection at once, however busy its machine is.
CONNECT_SECONDS = 0.3
# For this long after the lock has become free, a candidate collects the votes in short cycles.
HURRY_SECONDS = 5
SHORT_CYCLE_SECONDS = 0.2
# As positions in the WAL. Patroni ignores 0, takes a lower position than its own as a vote, and defers to a higher one.
NO_VOTE, VOTE, AHEAD = 0, 1, 2**64
# The apiserver writes this annotation of the lock whenever a member takes the lock.
LAST_HOLDER = "trireme.dev/last-holder"

# The startup process has this wait event only after it has ended the receiver, and has replayed all WAL on the disk.
# pg_stat_wal_receiver would not show a receiver that still connects.
FINAL_POSITION = """SELECT (pg_catalog.pg_last_wal_replay_lsn() - '0/0')::bigint FROM pg_catalog.pg_stat_activity
    WHERE backend_type = 'startup' AND wait_event = 'RecoveryRetrieveRetryInterval'
    AND pg_catalog.current_setting('primary_conninfo') = ''"""


def lock_record(ha):
    """Returns the lock's holder and times as last read. Each renewal changes them, and they never repeat."""
    return ha.dcs._leader_observed_record


def is_revoked(ha):
    return lock_record(ha) == ha.revoked_record


def has_successor(ha):
    """Whether another member has held the lock last. Patroni records a new primary only a cycle after its promotion."""
    lock = ha.dcs._kinds.get(ha.dcs.leader_path)
    holder = lock and (lock.metadata.annotations or {}).get(LAST_HOLDER)
    return holder not in (None, ha.state_handler.name)


@override(Ha)
def __init__(original, self, patroni):
    original(self, patroni)
    # An earlier process of this member may have voted on this record.
    self.revoked_record = lock_record(self)
    self.vote = None


def await_renewal(ha):
    """Delays the start briefly. A rewound standby that starts without a primary would block Patroni for a minute."""
    for _ in polling_loop(RENEWAL_SECONDS, POLL_SECONDS):
        if not is_revoked(ha) or lock_record(ha).get("leader") in (None, ha.state_handler.name):
            return
        with contextlib.suppress(DCSError):
            ha.dcs.get_cluster()


def hurry(patroni):
    """Shortens the pause after a cycle of an election. The first cycle usually lacks the vote of the other standby."""
    dcs, cluster = patroni.dcs, patroni.ha.cluster
    if cluster and cluster.is_unlocked() and time.time() - (dcs._leader_observed_time or 0) < HURRY_SECONDS:
        timer = threading.Timer(SHORT_CYCLE_SECONDS, patroni.ha.wakeup)
        timer.daemon = True
        timer.start()


@override(PatroniRequest)
def __call__(original, self, member, method="GET", *args, **kwargs):
    """Patroni would wait 2 s for the status of a member whose machine is dead. A missing status is a missing vote."""
    if method == "GET" and "timeout" in kwargs:
        kwargs["timeout"] = Timeout(connect=CONNECT_SECONDS, read=kwargs["timeout"])
    return original(self, member, method, *args, **kwargs)


@override(Ha)
def is_healthiest_node(original, self):
    """Runs while the lock is free. Patroni would stop receiving only after it has lost the election."""
    if self.state_handler.is_primary():
        return not has_successor(self) and original(self)
    self.revoked_record = lock_record(self)
    self.follow("", "", refresh=False)
    # The cached position is from before the receiver stopped.
    self.state_handler.reset_cluster_info_state(None)
    return self.vote is not None and original(self) and not lacks_votes_as_former_primary(self)


def lacks_votes_as_former_primary(ha):
    """Patroni asks for no votes if the quorum names the candidate as the primary, even if a successor has committed."""
    sync = ha.cluster.sync
    if not sync.leader_matches(ha.state_handler.name) or not has_successor(ha):
        return False
    voters = [one for one in ha.cluster.members if sync.matches(one.name)]
    return sum(status.wal_position == VOTE for status in ha.fetch_nodes_statuses(voters)) < sync.quorum


@override(Ha)
def _get_node_to_follow(original, self, cluster):
    """Each start and each change of a standby's source takes it from here."""
    leader, record = original(self, cluster), lock_record(self)
    return leader if leader and leader.name == record.get("leader") and record != self.revoked_record else None


@override(ConfigHandler)
def build_recovery_params(original, self, leader):
    """Without a primary, neither an archive nor a delay of the user's may keep replay from reaching its end."""
    parameters = original(self, leader)
    if not leader:
        parameters.update(restore_command="", recovery_min_apply_delay="0")
    return parameters


@override(Ha)
def follow(original, self, *args, **kwargs):
    message = original(self, *args, **kwargs)
    # A task in the background may still apply an earlier source.
    position = final_position(self.state_handler) if is_revoked(self) and not self._async_executor.busy else None
    self.vote = position and {"lock": self.revoked_record, "position": position}
    return message


def final_position(postgresql):
    """Returns the end of a standby's WAL, or None while it may receive or has WAL left to replay."""
    with contextlib.suppress(psycopg.Error):
        for _ in polling_loop(STOP_SECONDS, POLL_SECONDS):
            # A new session has the reloaded settings only after the startup process was signalled to reload them too.
            with get_connection_cursor(**postgresql.connection_pool.conn_kwargs) as cursor:
                cursor.execute(FINAL_POSITION)
                if row := cursor.fetchone():
                    return row[0]
    log.info("not voting until the standby has stopped receiving and has replayed its WAL")
    return None


@override(RestApiHandler)
def get_postgresql_status(original, self, *args, **kwargs):
    return {**original(self, *args, **kwargs), "vote": self.server.patroni.ha.vote}


def has_voted(status, record):
    if "vote" not in status.data:
        # The kit of 0.5.0 stops receiving once it has lost. Without its vote, nobody could win.
        return bool(status.data.get("cluster_unlocked")) and status.data.get("replication_state") != "streaming"
    vote = status.data["vote"]
    # The reported position is lower if it was read before the vote, or if the server has restarted since.
    return bool(vote) and vote["lock"] == record and vote["position"] <= status.wal_position


@override(Ha)
def fetch_nodes_statuses(original, self, members):
    """
    Patroni's election compares only positions in the WAL. That of a former primary can be the highest, although it
    lacks the commits of its successor: its crash recovery alone skips up to 16 MB. So the later timeline is ahead.
    """
    statuses = original(self, members)
    if not self.cluster.is_unlocked():
        return statuses
    postgresql = self.state_handler
    own = postgresql.replica_cached_timeline(None) or 0

    def position(status):
        if not status.timeline or not status.wal_position:
            return NO_VOTE
        if status.timeline > own or (status.timeline == own and status.wal_position > postgresql.last_operation()):
            return AHEAD
        return VOTE if has_voted(status, self.revoked_record) else NO_VOTE

    return [status._replace(wal_position=position(status)) for status in statuses]


@override(Ha)
def manual_failover_process_no_leader(original, self):
    """Patroni would promote a requested candidate without votes, and wait for it even if it lacks commits."""
    requested = [self.fetch_node_status(one) for one in self.cluster.members
                 if one.name == self.cluster.failover.candidate]
    is_ahead = any(status.wal_position < self.state_handler.last_operation() for status in requested)
    return (is_ahead or original(self)) and self._is_healthiest_node(self.cluster.members)
