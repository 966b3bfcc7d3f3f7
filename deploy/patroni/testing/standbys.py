"""Standbys for kit.component.test.ts. Patroni's loop and REST status are real. PostgreSQL, the API and time are not."""
import contextlib
import json
import time
from types import SimpleNamespace as Fake

import member
from patroni import psycopg
from patroni.api import RestApiHandler
from patroni.dcs import Cluster, ClusterConfig, Failover, Leader, Member, Status, SyncState
from patroni.ha import Ha

member.logging.disable()
CONFIG = ClusterConfig.from_node(1, json.dumps(member.SHARED))
# The state in the API. The primary db-0 does not respond, and either standby may acknowledge its commits.
store = Fake(lock={"leader": "db-0", "renewTime": 0}, last_holder="db-0", failover=None,
             sync={"leader": "db-0", "sync_standby": "db-1,db-2", "quorum": "1"})
running = {}
clock = Fake(now=time.time())
time.time = lambda: clock.now
time.sleep = lambda seconds: setattr(clock, "now", clock.now + seconds)
psycopg.connect = lambda name: running[name].connect()


def ignore(*_):
    pass


def renew(holder="db-0"):
    store.lock, store.last_holder = {"leader": holder, "renewTime": store.lock["renewTime"] + 1}, holder


def request_candidate(name):
    store.failover = Failover(1, None, name, None)


def respond(peer, **_):
    return Fake(data=json.dumps(running[peer.name].status()).encode())


class Standby:
    """It is also Patroni's handler of PostgreSQL. `source` is the member that it receives from."""
    state, role, major_version, server_version, wal_name, lsn_name, wal_flush = "running", "replica", 0, 0, "", "", ""
    POSTMASTER_START_TIME = TL_LSN = ""
    cancellable, supports_multiple_sync = None, True
    is_primary = is_starting = handle_parameter_change = reset_cluster_info_state = ignore

    def __init__(self, name, position, timeline=1):
        self.name, self.position, self.timeline = name, position, timeline
        self.source, self.is_replaying, self.is_expired = None, False, False
        self.config = Fake(check_recovery_conf=lambda leader: ((leader and leader.name) != self.source, False))
        self.connection_pool = Fake(conn_kwargs={"name": name})
        dcs = Fake(failsafe=None, ttl=25, cluster=None, last_seen=0, get_cluster=self.read,
                   acquire_leader_lock=self.acquire, _leader_observed_record=store.lock, leader_path="lock")
        self.patroni = Fake(postgresql=self, dcs=dcs, watchdog=Fake(is_healthy=True), request=respond,
                            nofailover=False, nostream=False, replicatefrom=None, failover_priority=1)
        self.ha = self.patroni.ha = Ha(self.patroni)
        self.ha._rewind = Fake(rewind_or_reinitialize_needed_and_possible=ignore, trigger_check_diverged_lsn=ignore)
        running[name] = self

    def cycle(self, is_expired=True):
        """Runs Patroni's loop once. Returns whether the standby has tried to take the lock."""
        self.is_expired, self.has_won = is_expired, False
        self.ha.load_cluster_from_dcs()
        member.global_config.update(self.ha.cluster)
        self.ha.process_unhealthy_cluster() if self.ha.cluster.is_unlocked() else self.ha.process_healthy_cluster()
        return self.has_won

    def read(self):
        self.patroni.dcs._leader_observed_record = store.lock
        annotations = {"trireme.dev/last-holder": store.last_holder}
        self.patroni.dcs._kinds = {"lock": Fake(metadata=Fake(annotations=annotations))}
        members = [Member(1, name, None, {"api_url": name}) for name in running]
        leader = None if self.is_expired else Leader(1, None, Member(1, store.lock["leader"], None, {}))
        sync = SyncState.from_node(1, store.sync)
        return Cluster("1", CONFIG, leader, Status.empty(), members, store.failover, sync, None, None)

    def acquire(self):
        self.has_won = True
        return False

    def status(self):
        row = [None, 0, 0, self.position, self.position, False, None, None, None, None]
        return RestApiHandler.get_postgresql_status(Fake(server=self, query=lambda *_, retry: [row]))

    def connect(self):
        row = None if self.source or self.is_replaying else [self.position]
        return Fake(cursor=lambda: contextlib.nullcontext(Fake(execute=ignore, fetchone=lambda: row)), close=ignore)

    def follow(self, leader, *_, do_reload):
        self.source = leader and leader.name

    def last_operation(self):
        return self.position

    def replica_cached_timeline(self, _):
        return self.timeline

    def replication_state_from_parameters(self, *_):
        return self.source and "streaming"


def streaming(*positions):
    """Returns the standbys db-1, db-2 and so on, which follow db-0."""
    standbys = [Standby(f"db-{index}", position) for index, position in enumerate(positions, 1)]
    renew()
    for standby in standbys:
        standby.cycle(is_expired=False)
    return standbys
