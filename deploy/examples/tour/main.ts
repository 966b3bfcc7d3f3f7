/** Deploys through gRPC, kills a server and a node under load, and checks that the cluster holds. run.sh starts it. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { PODS, SERVICES, connect } from "@trireme/grpc-client";
import { startPrometheus } from "./prometheus.ts";
import { startVisitors, visit } from "./visitors.ts";

/** Requests may fail for this long after the kill. */
const MAX_DISRUPTION_MS = 30_000;
/** An outage has ended once no request has failed for this long. A single success may come from a working pod. */
const RECOVERY_MS = 5000;

const LEADER = "etcd_server_is_leader == 1";
const DOWN = 'up{job=~"apiserver|kubelet"} == 0';
const NOT_READY = 'kube_node_status_condition{condition="Ready",status="true"} == 0';
const AVAILABLE = 'kube_deployment_status_replicas_available{deployment="web"}';

const tri = async (...args: string[]): Promise<string> => (await promisify(execFile)("./tri", args)).stdout;

/** Waits until a condition holds. Throws after two minutes. */
async function until(what: string, holds: () => Promise<boolean>): Promise<void> {
  const deadline = Date.now() + 120_000;
  while (!(await holds())) {
    assert(Date.now() < deadline, `timed out waiting until ${what}`);
    await sleep(500);
  }
}

const { servers } = JSON.parse(await tri("status", "-o", "json")) as { servers: { name: string; address: string }[] };

console.log("\nDeploying web.yaml through gRPC");
await using client = connect();
const manifest = readFileSync(new URL("web.yaml", import.meta.url), "utf8");
await client.deploy({ namespace: "default", manifest });
const service = await client.resource(SERVICES, "default").get("web");
const url = `http://127.0.0.1:${service.spec?.ports?.[0]?.nodePort}/`;
await until("the site responds", () => visit(url));
console.log(`Visitors request ${url} ten times per second`);

const config = await tri("cluster", "metrics", "prometheus-config", "--static", "--admin");
await using prometheus = await startPrometheus(config, process.argv[2]!, servers);
const shows = async (query: string, expected: string) => (await prometheus.query(query)) === expected;
using visitors = startVisitors(url);
await sleep(5000);
await until("all targets are up", async () => (await prometheus.areAllUp()) && shows(AVAILABLE, "3"));
console.log(`Prometheus scrapes ${await prometheus.query("count(up)")} targets: ${prometheus.url}`);

const pods = client.resource(PODS, "default");
const node = (await pods.list()).items[0]!.spec.nodeName!;
const leader = await prometheus.query(LEADER);
console.log(`Cutting the power of ${leader}, which is the leader, and of ${node}, which runs a pod`);
const killedAt = Date.now();
await tri("local", "kill", leader, node);

try {
  const survivors = servers.map(({ name }) => name).filter((name) => name !== leader);
  await until("another server leads", async () => survivors.includes(await prometheus.query(LEADER)));
  await until(`${node} is not ready`, () => shows(NOT_READY, node));
  // The same client continues on another server.
  await until("three pods run on the other nodes", async () => {
    const { items } = await pods.list({ fieldSelector: `spec.nodeName!=${node},status.phase=Running` });
    return items.length === 3 && (await shows(AVAILABLE, "3"));
  });
  await sleep(RECOVERY_MS);
  await until("requests no longer fail", async () => visitors.servedMs() >= RECOVERY_MS);
} finally {
  console.log("\nWhat Prometheus saw, in seconds since the kill");
  for (const query of [LEADER, DOWN, NOT_READY, AVAILABLE]) {
    console.log(`  ${query}\n      ${await prometheus.history(query, killedAt)}`);
  }
}

const { sent, failedAt } = await visitors.stop();
const disruptionMs = Math.max(killedAt, ...failedAt) - killedAt;
console.log(`What the visitors saw\n  ${failedAt.length} of ${sent} requests failed`);
if (failedAt.length > 0)
  console.log(`  the last of them was sent ${(disruptionMs / 1000).toFixed(1)} s after the kill`);
assert(disruptionMs < MAX_DISRUPTION_MS, "requests failed for too long");
assert(visitors.servedMs() >= RECOVERY_MS, "requests fail again");
console.log("\nThe cluster held.\n");
