import type { Counter, CounterFamily, Gauge, Histogram, HistogramFamily, Registry } from "@trireme/telemetry";

/** Gauge values, read on each scrape. */
export interface StoreStats {
  readonly committed: number;
  readonly applied: number;
  readonly pending: number;
  readonly revision: number;
  readonly sizeBytes: number;
  readonly liveBytes: number;
  readonly isCorrupt: boolean;
  readonly keys: number;
  readonly watchers: number;
  readonly term: number;
  readonly leases: number;
  readonly isLearner: boolean;
}

/** Peer metrics, labeled by peer ID. */
export interface PeerMetrics {
  readonly sentBytes: CounterFamily<"To">;
  readonly sendFailures: Counter<"To">;
  readonly roundTrip: Histogram<"To">;
  readonly receivedBytes: CounterFamily<"From">;
}

/** Store metrics. They use etcd's names so that etcd dashboards and alerts work unchanged. */
export interface StoreMetrics {
  readonly walFsync: Histogram;
  /** Time to apply a batch of committed entries; corresponds to etcd's backend commit. */
  readonly applySeconds: Histogram;
  readonly snapshotSeconds: Histogram;
  readonly diskHangs: Gauge;
  readonly leaderChanges: Counter;
  readonly proposalsFailed: Counter;
  readonly peers: PeerMetrics;
  readonly clientSentBytes: CounterFamily;
  readonly clientReceivedBytes: CounterFamily;
  readonly started: CounterFamily<"grpc_service" | "grpc_method" | "grpc_type">;
  readonly requests: CounterFamily<"grpc_service" | "grpc_method" | "grpc_type" | "grpc_code">;
  readonly requestSeconds: HistogramFamily<"grpc_service" | "grpc_method" | "grpc_type">;
  role(isLeader: boolean, hasLeader: boolean): void;
}

/** etcd's buckets for disk latency: 1 ms to 8 s. */
const DISK_BUCKETS = Array.from({ length: 14 }, (_, i) => 0.001 * 2 ** i);

/** etcd's buckets for peer round trips: 0.1 ms to 3.3 s. */
const ROUND_TRIP_BUCKETS = Array.from({ length: 16 }, (_, i) => 0.0001 * 2 ** i);

const RPC_LABELS = ["grpc_service", "grpc_method", "grpc_type"] as const;

/** Registers the metrics. `stats` is called at each scrape. */
export function createStoreMetrics(registry: Registry, quotaBytes: number, stats: () => StoreStats): StoreMetrics {
  const hasLeaderGauge = registry.gauge("etcd_server_has_leader", "Whether or not a leader exists. 1 is existence.");
  const isLeaderGauge = registry.gauge("etcd_server_is_leader", "Whether or not this member is a leader. 1 if is.");
  hasLeaderGauge.set(0);
  isLeaderGauge.set(0);
  const gauge = (name: string, help: string, read: (from: StoreStats) => number): void => {
    registry.gauge(name, help, [], (self) => self.set(read(stats())));
  };
  gauge("etcd_server_proposals_committed_total", "Committed proposals.", (now) => now.committed);
  gauge("etcd_server_proposals_applied_total", "Applied proposals.", (now) => now.applied);
  gauge("etcd_server_proposals_pending", "Pending proposals.", (now) => now.pending);
  gauge("etcd_debugging_mvcc_current_revision", "Current revision of the store.", (now) => now.revision);
  gauge("etcd_debugging_mvcc_keys_total", "Number of keys.", (now) => now.keys);
  gauge("etcd_debugging_mvcc_watcher_total", "Number of watchers.", (now) => now.watchers);
  gauge("etcd_mvcc_db_total_size_in_bytes", "Size of the state in bytes.", (now) => now.sizeBytes);
  gauge("etcd_mvcc_db_total_size_in_use_in_bytes", "Size of the live keys in bytes.", (now) => now.liveBytes);
  registry.gauge("etcd_server_quota_backend_bytes", "Storage quota in bytes.").set(quotaBytes);
  gauge("etcd_debugging_lease_total", "Number of leases.", (now) => now.leases);
  gauge("etcd_server_is_learner", "Whether or not this member is a learner. 1 if is.", (now) => Number(now.isLearner));
  gauge("tri_store_corrupt", "Whether the CORRUPT alarm is active.", (now) => Number(now.isCorrupt));
  gauge("tri_store_raft_term", "Current Raft term.", (now) => now.term);
  return {
    walFsync: registry.histogram(
      "etcd_disk_wal_fsync_duration_seconds",
      "Latency of WAL fsync calls.",
      [],
      DISK_BUCKETS,
    ),
    leaderChanges: registry.counter("etcd_server_leader_changes_seen_total", "The number of leader changes seen."),
    applySeconds: registry.histogram(
      "etcd_disk_backend_commit_duration_seconds",
      "Time to apply a batch of committed entries to the in-memory state.",
      [],
      DISK_BUCKETS,
    ),
    snapshotSeconds: registry.histogram(
      "etcd_debugging_snap_save_total_duration_seconds",
      "Time to write a snapshot.",
      [],
      DISK_BUCKETS,
    ),
    diskHangs: registry.gauge("tri_store_disk_hangs", "Whether a disk write takes longer than an election timeout."),
    proposalsFailed: registry.counter("etcd_server_proposals_failed_total", "Failed proposals."),
    peers: {
      sendFailures: registry.counter("etcd_network_peer_sent_failures_total", "Lost connections to peers.", ["To"]),
      sentBytes: registry.counter("etcd_network_peer_sent_bytes_total", "Approximate bytes sent to peers.", ["To"]),
      receivedBytes: registry.counter(
        "etcd_network_peer_received_bytes_total",
        "Approximate bytes received from peers.",
        ["From"],
      ),
      roundTrip: registry.histogram(
        "etcd_network_peer_round_trip_time_seconds",
        "Round-trip time to peers.",
        ["To"],
        ROUND_TRIP_BUCKETS,
      ),
    },
    clientSentBytes: registry.counter("etcd_network_client_grpc_sent_bytes_total", "Bytes sent to clients."),
    clientReceivedBytes: registry.counter(
      "etcd_network_client_grpc_received_bytes_total",
      "Bytes received from clients.",
    ),
    started: registry.counter("grpc_server_started_total", "RPCs started on the server.", RPC_LABELS),
    requests: registry.counter("grpc_server_handled_total", "RPCs completed on the server.", [
      ...RPC_LABELS,
      "grpc_code",
    ]),
    requestSeconds: registry.histogram("grpc_server_handling_seconds", "Duration of RPCs.", RPC_LABELS),
    role(isLeader, hasLeader) {
      isLeaderGauge.set(isLeader ? 1 : 0);
      hasLeaderGauge.set(hasLeader ? 1 : 0);
    },
  };
}
