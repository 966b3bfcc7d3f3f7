/**
 * Goal: neither tenants nor unauthenticated clients can block others. Method: a ServiceAccount and unauthenticated
 * clients occupy as many resources of one server as they can: incomplete bodies and messages, unread lists and watches,
 * 10,000 watches, thousands of idle connections, joins. A second account sends objects that are expensive to process or
 * claim addresses of the cluster. Meanwhile an administrator's requests to that server succeed, nodes renew their
 * Leases, leaders do not change, and the server's memory stays within bounds.
 */
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, it } from "vitest";
import { apiRequest } from "../api-request.ts";
import { type RunningAttack, startAttack } from "./attackers.ts";
import {
  type Any,
  type ClusterStatus,
  adminCredentials,
  ensureCluster,
  freshNamespace,
  getJson,
  leaveNamespace,
  settledStatus,
} from "../cluster.ts";
import { expectThat, eventually } from "../process.ts";

const NS = "overload61";
const WORKER_NS = "overload61-work";
/** Attack duration, long enough to span a node Lease renewal. */
const ATTACK_MS = 12_000;
/** Generous limit: an idle server uses 0.3 GB, but garbage collection lags when other tests load the machine. */
const MAX_MEMORY_MB = 1500;

let now: ClusterStatus;
const attacks: RunningAttack[] = [];

beforeAll(async () => {
  now = await ensureCluster();
  await freshNamespace(NS);
  await freshNamespace(WORKER_NS);
});
afterAll(async () => {
  for (const attack of attacks) attack.stop();
  await leaveNamespace(NS);
  await leaveNamespace(WORKER_NS);
});

/** Sends an admin request to the server under attack, and asserts that it succeeds. */
async function send(method: string, path: string, body?: object): Promise<{ body: Any; ms: number }> {
  const { server: _, ...identity } = await adminCredentials();
  const started = performance.now();
  const response = await apiRequest(now.servers[0]!.endpoints.https, identity, {
    method,
    path,
    timeoutMs: 30_000,
    ...(body === undefined ? {} : { body }),
  });
  expectThat(
    response.status < 300,
    `${method} ${path}: ${response.status} ${JSON.stringify(response.body).slice(0, 300)}`,
  );
  return { body: response.body, ms: performance.now() - started };
}

/** Creates a ServiceAccount with edit access, and large ConfigMaps, in `namespace`. Returns the account's token. */
async function tenantToken(namespace: string): Promise<string> {
  const core = `/api/v1/namespaces/${namespace}`;
  await send("POST", `${core}/serviceaccounts`, { metadata: { name: "tenant" } });
  await send("POST", `/apis/rbac.authorization.k8s.io/v1/namespaces/${namespace}/rolebindings`, {
    metadata: { name: "tenant" },
    roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "edit" },
    subjects: [{ kind: "ServiceAccount", name: "tenant", namespace }],
  });
  const data = { blob: "x".repeat(500_000) };
  for (let i = 0; i < 4; i++) await send("POST", `${core}/configmaps`, { metadata: { name: `large${i}` }, data });
  return (await send("POST", `${core}/serviceaccounts/tenant/token`, { spec: {} })).body.status.token;
}

const leasesOf = async (namespace: string): Promise<Any[]> =>
  (await send("GET", `/apis/coordination.k8s.io/v1/namespaces/${namespace}/leases`)).body.items;

/** Returns the holder and transition count of each leader election Lease, and the store leader. */
async function leadership(): Promise<unknown> {
  const elections = (await leasesOf("kube-system")).filter(({ metadata }) => metadata.name.startsWith("trireme-"));
  const held = elections.map(({ metadata, spec }) => [metadata.name, spec.holderIdentity, spec.leaseTransitions]);
  return [held, (await settledStatus()).servers.find(({ leader }) => leader)?.name];
}

it("an attacking account and unauthenticated clients do not block other clients", async () => {
  const { endpoints, pids } = now.servers[0]!;
  const [host = "", port] = endpoints.https.replace(/^https:\/\//, "").split(":");
  const tokens = [await tenantToken(NS), await tenantToken(WORKER_NS)] as const;
  const ca = (await adminCredentials()).ca.toString();
  const before = await leadership();
  const renewed = new Map((await leasesOf("kube-node-lease")).map((one) => [one.metadata.name, one.spec.renewTime]));
  const target = { host, httpsPort: Number(port), grpcPort: Number(endpoints.grpc.split(":").at(-1)), ca };
  attacks.push(
    startAttack({ ...target, token: tokens[0], namespace: NS, kind: "hold" }),
    startAttack({ ...target, token: tokens[1], namespace: WORKER_NS, kind: "work" }),
  );
  const readCounts = async () => ({ ...(await attacks[0]!.counts()), ...(await attacks[1]!.counts()) });

  await eventually("all attacks are active", async () => {
    const report = await readCounts();
    for (const [name, count] of [
      ["incomplete bodies", "429"],
      ["unread lists", "429"],
      ["watches", "200"],
      ["join bodies", "cut"],
      ["silent connections", "cut"],
      ["idle connections", "cut"],
      ["objects with 6,000 keys", "201"],
      ["YAML of 6,000 lines", "201"],
      ["overlong schedules", "422"],
      ["addresses of the cluster", "422"],
    ] as const) {
      expectThat((report[name]![count] ?? 0) > 0, `${name}: ${JSON.stringify(report[name])}`);
    }
  });
  const took: number[] = [];
  let memoryMb = 0;
  const until = performance.now() + ATTACK_MS;
  for (let i = 0; performance.now() < until; i++) {
    took.push((await send("GET", "/api/v1/nodes")).ms);
    took.push(
      (await send("POST", "/api/v1/namespaces/default/configmaps?dryRun=All", { metadata: { name: `a${i}` } })).ms,
    );
    for (const { metadata, spec } of await leasesOf("kube-node-lease")) {
      const age = (Date.now() - Date.parse(spec.renewTime)) / 1000;
      expectThat(age < spec.leaseDurationSeconds, `the Lease of ${metadata.name} was renewed ${age} s ago`);
    }
    const rss = /VmRSS:\s+(\d+) kB/.exec(readFileSync(`/proc/${pids.control}/status`, "utf8"))![1];
    memoryMb = Math.max(memoryMb, Number(rss) / 1024);
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
  const report = await readCounts();
  const slowest = took.toSorted((a, b) => a - b);
  console.log(
    `administrator: ${took.length} requests, median ${slowest[took.length >> 1]!.toFixed()} ms, ` +
      `slowest ${slowest.at(-1)!.toFixed()} ms; memory ${memoryMb.toFixed()} MB; ${JSON.stringify(report)}`,
  );
  expect(memoryMb).toBeLessThan(MAX_MEMORY_MB);
  expect(await leadership()).toEqual(before);
  await eventually("every node has renewed its Lease", async () => {
    for (const { metadata, spec } of await leasesOf("kube-node-lease")) {
      expectThat(spec.renewTime !== renewed.get(metadata.name), `${metadata.name} has not`);
    }
  });
  for (const attack of attacks) attack.stop();
  expect((await getJson("nodes")).items).toHaveLength(now.nodes.length);
});
