import { randomInt } from "node:crypto";
import { once } from "node:events";
import { Server } from "@grpc/grpc-js";
import { type Clock, assert, createPrng, errorFrom, systemClock } from "@trireme/base";
import { WatchHub } from "@trireme/mvcc";
import { ClientFilter } from "@trireme/pki";
import {
  AlarmRequest_AlarmAction,
  AlarmType,
  ClusterService,
  LeaseService,
  MaintenanceService,
  WatchService,
} from "@trireme/proto/etcdserverpb/rpc";
import { HealthService } from "@trireme/proto/grpc/health/v1/health";
import { SessionServiceService } from "@trireme/proto/trireme/store/v1/session";
import { Raft } from "@trireme/raft";
import { type Logger, type Registry, createRegistry } from "@trireme/telemetry";
import { type Bootstrapped, bootstrap } from "./bootstrap.ts";
import type { StoreConfig } from "./config.ts";
import { clusterService } from "./grpc/cluster-service.ts";
import { countBytes } from "./grpc/count-bytes.ts";
import { healthService } from "./grpc/health.ts";
import { KV_DEFINITION, kvService } from "./grpc/kv.ts";
import { leaseService } from "./grpc/lease.ts";
import { maintenanceService } from "./grpc/maintenance.ts";
import { handlePeerRequests } from "./grpc/peer-requests.ts";
import { Requests } from "./grpc/requests.ts";
import { SessionActivity } from "./grpc/session-activity.ts";
import { sessionService } from "./grpc/session.ts";
import { StreamCounter, createUnary } from "./grpc/unary.ts";
import { watchService } from "./grpc/watch.ts";
import { LeaseKeeper } from "./leases/lease-keeper.ts";
import { GrpcListener } from "./listener.ts";
import { clearDamage, writeDamage } from "./membership/damage.ts";
import { Membership } from "./membership/membership.ts";
import { deletesRecord, isServer } from "./membership/servers.ts";
import { type StoreMetrics, type StoreStats, createStoreMetrics } from "./metrics.ts";
import { createOpsServer } from "./ops-server.ts";
import { PeerTransport } from "./peers/transport.ts";
import { Compactor } from "./replica/compactor.ts";
import { CorruptionCheck } from "./replica/corruption.ts";
import { Replica } from "./replica/replica.ts";
import type { StoreTls } from "./tls.ts";

export interface StoreOptions {
  readonly config: StoreConfig;
  readonly tls: StoreTls;
  readonly log: Logger;
  readonly registry?: Registry;
  readonly clock?: Clock;
  /** Called when the WAL cannot be written. Must exit the process. */
  readonly onFatal: (error: unknown) => void;
  /** Called when this member has been removed from the cluster. The callback should stop the member permanently. */
  readonly onRemoved?: () => void;
  /** Called when a running member has recorded that its data is damaged. Must exit: the next start replaces it. */
  readonly onDamaged: () => void;
}

/** gRPC server options: unlimited message sizes, and keepalive pings that release the streams of dead clients. */
const SERVER_OPTIONS = {
  "grpc.max_receive_message_length": -1,
  "grpc.max_send_message_length": -1,
  "grpc.keepalive_time_ms": 10_000,
  // No failover depends on this timeout, and a stall of either process counts against it.
  "grpc.keepalive_timeout_ms": 30_000,
  // Close idle connections: a grpc-js channel that is closed during its backoff still reconnects and leaks the socket.
  "grpc.max_connection_idle_ms": 30_000,
  // Disable channelz to avoid the overhead of per-call statistics.
  "grpc.enable_channelz": 0,
};

/** A member of the store. */
export class StoreApp {
  private readonly options: StoreOptions;
  private member: Member | undefined;
  private listeners: Listeners | undefined;

  constructor(options: StoreOptions) {
    this.options = options;
  }

  get replica(): Replica {
    return this.recovered().replica;
  }

  get corruption(): CorruptionCheck {
    return this.recovered().corruption;
  }

  /** Recovers the state, connects to the peers and serves clients. Throws Gone if the member was removed. */
  async start(): Promise<void> {
    const { config, tls, log, onFatal, registry = createRegistry(), clock = systemClock } = this.options;
    const metrics = createStoreMetrics(registry, config.quotaBytes, () => statsOf(this.member?.replica));
    const onSync = (seconds: number): void => metrics.walFsync.observe(seconds);
    const state = await bootstrap({ config, tls, log, clock, onSync, onFatal });
    const member = createMember({ ...this.options, clock, metrics }, state);
    const { replica, transport, leases, compactor, corruption, membership, filter } = member;
    this.member = member;

    const peerServer = new Server(SERVER_OPTIONS);
    transport.serve(peerServer);
    // A removed member may still connect, so that the transport can report the removal to it.
    const peers = new GrpcListener(peerServer, tls.peer, new ClientFilter(tls.peer, () => true), log);
    const clients = new GrpcListener(createClientServer(member, metrics, config.electionMs), tls.client, filter, log);
    const ops = createOpsServer({ tls: tls.client, filter, registry, isHealthy: () => replica.isHealthy });
    this.listeners = { peers, clients, ops };
    ops.listen(config.metricsPort, config.address);
    await once(ops, "listening");
    await peers.listen(config.peerPort, config.address);
    await clients.listen(config.clientPort, config.address);
    leases.start(replica);
    replica.start(transport);
    compactor.start();
    member.reserve.start();
    corruption.start();
    membership.publish().catch((error: unknown) => log.warn("failed to publish member", { err: errorFrom(error) }));
    if (config.hostDir !== undefined) this.finishReplacement(state.isCatchingUp).catch(onFatal);
    log.info("serving client requests", { address: `${config.address}:${config.clientPort}`, member: config.name });
  }

  private async finishReplacement(isCatchingUp: boolean): Promise<void> {
    const { membership, transport } = this.recovered();
    if (!(await membership.settle()) || !isCatchingUp || transport.isSilent) return;
    await clearDamage(this.options.config.dataDir);
    this.options.log.info("replacement complete, member votes again");
  }

  /** Transfers leadership, drains in-flight requests and closes the WAL. */
  async stop(): Promise<void> {
    if (this.listeners === undefined) return;
    const { peers, clients, ops } = this.listeners;
    const { replica, leases, compactor, corruption, membership } = this.recovered();
    compactor.stop();
    corruption.stop();
    membership.stop();
    await replica.transferBeforeStop();
    leases.stop();
    // Close the client listener first: in-flight requests need the peer connections in order to finish.
    await clients.close();
    await peers.close();
    ops.close();
    ops.closeAllConnections();
    await replica.stop();
    await this.recovered().reserve.close();
  }

  private recovered(): Member {
    assert(this.member !== undefined, "the store has not started");
    return this.member;
  }
}

interface Listeners {
  readonly peers: GrpcListener;
  readonly clients: GrpcListener;
  readonly ops: ReturnType<typeof createOpsServer>;
}

type Member = ReturnType<typeof createMember>;

function createRaft(self: bigint, initial: Bootstrapped["initial"], { electionMs, heartbeatMs }: StoreConfig): Raft {
  const electionTicks = Math.max(2, Math.round(electionMs / heartbeatMs));
  return new Raft({
    id: self,
    initial,
    prng: createPrng(randomInt(2 ** 32)),
    heartbeatTicks: 1,
    idleHeartbeatTicks: Math.ceil(electionTicks / 4),
    piggybackCommit: true,
    electionTicks,
  });
}

/** Creates the components of a member. They refer to each other, but make no calls before they are started. */
function createMember(
  options: StoreOptions & { readonly clock: Clock; readonly metrics: StoreMetrics },
  { cluster, wal, reserve, snapshotDir, store, initial, snapshot }: Bootstrapped,
) {
  const { config, tls, log, clock, metrics } = options;
  const { self } = cluster;
  const { electionMs, heartbeatMs, snapshotBytes, trailingEntries, quotaBytes } = config;
  const raft = createRaft(self, initial, config);
  const request: PeerTransport["request"] = (id, body, timeoutMs) => transport.request(id, body, timeoutMs);
  const onDamaged = (cause: string): void => {
    if (transport.isSilent) return;
    transport.isSilent = true;
    log.error("store is damaged, stopping", { cause });
    writeDamage(config.dataDir, { cause, isFinal: true, state: "Replacing" }).then(options.onDamaged, options.onFatal);
  };
  const filter = new ClientFilter(tls.client, (name) => isServer(store, cluster, name));
  const leases = new LeaseKeeper({ store, self, electionMs, clock, log, request });
  const corruption = new CorruptionCheck({
    store,
    self,
    periodMs: config.corruptionCheckMs,
    log,
    request,
    isLeader: () => replica.currentLeader === self,
    voters: () => raft.confState().voters,
    raiseAlarm: (memberID) =>
      requests.setAlarm({ action: AlarmRequest_AlarmAction.ACTIVATE, memberID, alarm: AlarmType.CORRUPT }),
    ready: () => replica.readBarrier(),
    onSelfCorrupt: () => onDamaged("the data differs from that of the majority"),
  });
  const replica = new Replica({
    raft,
    store,
    wal,
    self,
    snapshotDir,
    heartbeatMs,
    electionMs,
    snapshotBytes,
    trailingEntries,
    clock,
    log,
    metrics,
    snapshot,
    onDamaged,
    hub: new WatchHub(store),
    onApplied: (command, outcome) => {
      leases.applied(command, outcome);
      corruption.applied(command, outcome);
      compactor.applied();
      if (deletesRecord(command)) filter.recheck();
    },
    onLeadership: (isLeader) => leases.setLeader(isLeader),
    onRemoved: () => options.onRemoved?.(),
  });
  const transport = new PeerTransport({
    cluster,
    tls: tls.peer,
    log,
    clock,
    metrics: metrics.peers,
    handler: replica,
    onDamaged,
    // A member without a leader may lag behind by the join of that leader.
    mayBeMember: (name) => replica.currentLeader === 0n || isServer(store, cluster, name),
    onReconfigured: () => filter.recheck(),
    recovered: { term: initial.hardState.term, index: raft.lastIndex },
  });
  const clientUrl = `https://${config.address}:${config.clientPort}`;
  const membership = new Membership({ cluster, replica, transport, electionMs, clientUrl, clock, log });
  transport.setRequestHandler(handlePeerRequests({ cluster, store, leases, membership, corruption }));
  const { autoCompactMs: periodMs, autoCompactBytes: historyBytes } = config;
  const compactor = new Compactor({ replica, self, periodMs, historyBytes, quotaBytes, clock, log });
  const requests = new Requests(replica, cluster, quotaBytes, reserve);
  return { replica, transport, leases, compactor, corruption, membership, requests, reserve, filter };
}

/** Creates the gRPC server for clients, with etcd's services and the session service. */
function createClientServer(member: Member, metrics: StoreMetrics, electionMs: number): Server {
  const { replica, leases, membership, requests } = member;
  const unary = createUnary(metrics, replica);
  const streams = new StreamCounter(metrics);
  const activity = new SessionActivity();
  const server = new Server(SERVER_OPTIONS);
  const services = [
    [KV_DEFINITION, kvService(requests, unary)],
    [WatchService, watchService(requests, streams, activity)],
    [LeaseService, leaseService(requests, leases, unary, streams)],
    [ClusterService, clusterService(requests, membership, unary)],
    [MaintenanceService, maintenanceService(requests, unary, streams, electionMs)],
    [SessionServiceService, sessionService(requests, leases, streams, activity)],
    [HealthService, healthService(replica)],
  ] as const;
  for (const [definition, implementation] of services) {
    server.addService(countBytes(definition, metrics), implementation);
  }
  return server;
}

function statsOf(replica: Replica | undefined): StoreStats {
  const state = replica?.status();
  return {
    committed: state?.commit ?? 0,
    applied: state?.applied ?? 0,
    pending: replica?.pendingProposals ?? 0,
    revision: replica?.store.revision ?? 0,
    sizeBytes: replica?.store.sizeBytes ?? 0,
    liveBytes: replica?.store.liveBytes ?? 0,
    isCorrupt: replica?.store.alarms.isOn("corrupt") ?? false,
    keys: replica?.store.keyCount ?? 0,
    watchers: replica?.hub.size ?? 0,
    term: state?.term ?? 0,
    leases: replica?.store.leases.size ?? 0,
    isLearner: replica?.isLearner ?? false,
  };
}
