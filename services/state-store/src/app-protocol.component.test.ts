import { request as httpsRequest } from "node:https";
import { Metadata, credentials } from "@grpc/grpc-js";
import { GRPC_TO_ADDRESS, type KeyPair, issue } from "@trireme/pki";
import {
  CompactionRequest,
  PutRequest,
  type PutResponse,
  RangeRequest,
  type RangeResponse,
  WatchCreateRequest,
  type WatchResponse,
} from "@trireme/proto/etcdserverpb/rpc";
import {
  type OpenResponse,
  type SessionRequest,
  type SessionResponse,
  SessionServiceClient,
} from "@trireme/proto/trireme/store/v1/session";
import { memoryTmpdir, startTickingClock } from "@trireme/fixtures";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type Clients, StoreHarness, call } from "../testing/app-harness.ts";
import type { StoreApp } from "./app.ts";
import type { StoreConfig } from "./config.ts";

/**
 * Goal: cover what the recorded etcd scripts in testdata do not: leases over sessions, watch fragments, physical
 * compaction, require-leader clients, and the metrics that etcd dashboards use. Method: one member with real sockets.
 */

const ADDRESS = "127.1.3.1";
const bytes = (value: string): Buffer => Buffer.from(value);

/** Metrics used by etcd's dashboards and alerts. */
const METRICS = [
  "etcd_server_has_leader",
  "etcd_server_leader_changes_seen_total",
  "etcd_server_proposals_failed_total",
  "etcd_server_proposals_committed_total",
  "etcd_server_proposals_applied_total",
  "etcd_server_proposals_pending",
  "etcd_disk_wal_fsync_duration_seconds",
  "etcd_disk_backend_commit_duration_seconds",
  "etcd_mvcc_db_total_size_in_bytes",
  "etcd_mvcc_db_total_size_in_use_in_bytes",
  "etcd_server_quota_backend_bytes",
  "etcd_network_peer_round_trip_time_seconds",
  "etcd_network_peer_sent_failures_total",
  "etcd_network_peer_sent_bytes_total",
  "etcd_network_peer_received_bytes_total",
  "etcd_network_client_grpc_sent_bytes_total",
  "etcd_network_client_grpc_received_bytes_total",
  "grpc_server_handled_total",
  "grpc_server_handling_seconds",
  "grpc_server_started_total",
];

let harness: StoreHarness;
let config: StoreConfig;
let app: StoreApp;
let operator: KeyPair;
let etcd: Clients;

const put = (key: string, value: Buffer): Promise<PutResponse> =>
  call((done) => etcd.kv.put(PutRequest.fromPartial({ key: bytes(key), value }), done));

beforeAll(async () => {
  harness = await StoreHarness.create(memoryTmpdir(), startTickingClock());
  config = await harness.config("server1", ADDRESS);
  app = await harness.start(config);
  operator = await issue({ ca: harness.ca, cn: "operator", o: "trireme:operators", client: true });
  etcd = harness.clients(config);
});

afterAll(() => harness.close());

describe("sessions", () => {
  it("grant, renew, describe and revoke leases with the same rules as the Lease service", async () => {
    const { ca, cert, key } = harness.files(operator);
    const client = new SessionServiceClient(
      `${ADDRESS}:${config.clientPort}`,
      credentials.createSsl(ca, key, cert),
      GRPC_TO_ADDRESS,
    );
    const stream = client.open();
    const responses = new Map<bigint, SessionResponse["response"]>();
    stream.on("data", (batch: OpenResponse) => {
      for (const { id, response } of batch.responses) responses.set(id, response);
    });
    stream.on("error", () => undefined);
    let id = 0n;
    const send = async (...requests: NonNullable<SessionRequest["request"]>[]): Promise<unknown[]> => {
      const batch = requests.map((request) => ({ id: ++id, request, quotaPercent: 0 }));
      stream.write({ requests: batch });
      await expect.poll(() => batch.every((each) => responses.has(each.id))).toBe(true);
      return batch.map((each) => responses.get(each.id)!.value);
    };
    const attach = PutRequest.fromPartial({ key: bytes("s"), value: bytes("1"), lease: 9n });
    const notFound = { code: 5, message: "etcdserver: requested lease not found" };
    expect(await send({ $case: "leaseGrant", value: { ID: 9n, TTL: 60n } })).toMatchObject([{ ID: 9n, TTL: 60n }]);
    await send({ $case: "put", value: attach });
    expect(
      await send(
        { $case: "leaseKeepAlive", value: { ID: 9n } },
        { $case: "leaseKeepAlive", value: { ID: 10n } },
        { $case: "leaseTimeToLive", value: { ID: 9n, keys: true } },
      ),
    ).toMatchObject([
      { ID: 9n, TTL: 60n },
      { ID: 10n, TTL: 0n },
      { grantedTTL: 60n, keys: [bytes("s")] },
    ]);
    // Operators cannot delete API objects by revoking a lease.
    const api = await issue({ ca: harness.ca, cn: "apiserver:x", o: "trireme:apiservers", client: true });
    const mine = PutRequest.fromPartial({ key: bytes("/registry/s"), value: bytes("1"), lease: 9n });
    await call<PutResponse>((done) => harness.clients(config, api).kv.put(mine, done));
    expect(await send({ $case: "leaseRevoke", value: { ID: 9n } })).toMatchObject([{ code: 7 }]);
    await call<PutResponse>((done) => harness.clients(config, api).kv.put({ ...mine, lease: 0n }, done));
    expect(await send({ $case: "leaseRevoke", value: { ID: 9n } })).toMatchObject([{ header: {} }]);
    expect(await send({ $case: "leaseRevoke", value: { ID: 9n } })).toMatchObject([notFound]);
    expect(app.replica.store.leases.size).toBe(0);
    stream.cancel();
    client.close();
  });
});

describe("watches", () => {
  it("are split into fragments on request", async () => {
    const first = (await put("big/0", Buffer.alloc(700_000))).header!.revision;
    for (let i = 1; i < 5; i++) await put(`big/${i}`, Buffer.alloc(700_000));
    const watch = async (fragment: boolean): Promise<WatchResponse[]> => {
      const stream = etcd.watch.watch();
      const responses: WatchResponse[] = [];
      stream.on("data", (response: WatchResponse) => responses.push(response));
      stream.on("error", () => undefined);
      const value = WatchCreateRequest.fromPartial({
        key: bytes("big/"),
        rangeEnd: bytes("big0"),
        startRevision: first,
        fragment,
      });
      stream.write({ requestUnion: { $case: "createRequest", value } });
      const events = (): number => responses.reduce((sum, each) => sum + each.events.length, 0);
      await expect.poll(events).toBe(5);
      stream.cancel();
      return responses.slice(1);
    };
    expect((await watch(false)).map(({ events }) => events.length)).toEqual([5]);
    const fragments = await watch(true);
    expect(fragments.map(({ fragment, events }) => [fragment, events.length])).toEqual([
      [true, 2],
      [true, 2],
      [false, 1],
    ]);
  });
});

describe("physical compaction", () => {
  it("responds once the history is freed, after waiting for a snapshot that uses it", async () => {
    const { store } = app.replica;
    for (let i = 0; i < 30; i++) await put("compacted", bytes(String(i)));
    const revision = (await put("compacted", bytes("last"))).header!.revision;
    const release = store.pin();
    let done = false;
    const compaction = call((respond) =>
      etcd.kv.compact(CompactionRequest.fromPartial({ revision, physical: true }), respond),
    ).then(() => (done = true));
    await expect.poll(() => store.compactRevision).toBe(Number(revision));
    await new Promise((resolve) => setTimeout(resolve, 30));
    expect([done, store.needsTrim]).toEqual([false, true]);
    release();
    await compaction;
    expect(store.needsTrim).toBe(false);
  });
});

describe("a member without a leader", () => {
  it("serves serializable reads, except to clients that require a leader", async () => {
    const single = await harness.config("server2", "127.1.3.2");
    const others = new Map([...single.initialCluster, ["a", "127.1.3.3:1"], ["b", "127.1.3.4:1"]]);
    await harness.start({ ...single, initialCluster: others });
    const { kv } = harness.clients(single);
    const request = RangeRequest.fromPartial({ key: bytes("x"), serializable: true });
    const requireLeader = new Metadata();
    requireLeader.set("hasleader", "true");
    expect(await call<RangeResponse>((done) => kv.range(request, done))).toMatchObject({ count: 0n });
    await expect(call<RangeResponse>((done) => kv.range(request, requireLeader, done))).rejects.toMatchObject({
      code: 14,
      details: "etcdserver: no leader",
    });
  });
});

describe("metrics", () => {
  it("include all that etcd's dashboards and alerts use", async () => {
    const { ca, cert, key } = harness.files(operator);
    const text = await new Promise<string>((resolve, reject) => {
      const options = { host: ADDRESS, port: config.metricsPort, path: "/metrics", ca, cert, key };
      httpsRequest({ ...options, servername: "localhost" }, (response) => {
        let body = "";
        response.on("data", (data: Buffer) => (body += data.toString()));
        response.on("end", () => resolve(body));
      })
        .on("error", reject)
        .end();
    });
    expect(METRICS.filter((name) => !text.includes(`# TYPE ${name} `))).toEqual([]);
    expect(text).toMatch(/^etcd_server_has_leader 1$/m);
    expect(text).toMatch(/^grpc_server_handled_total\{.*grpc_method="Put".*grpc_code="OK".*\} [1-9]/m);
  });
});
