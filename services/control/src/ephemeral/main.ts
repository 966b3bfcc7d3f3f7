/**
 * `ephemeral-control.mjs DIR`: the control plane of one server on 127.0.0.1, with its store in memory, for tests. Once it
 * is ready, it writes DIR/kubeconfig and a line to file descriptor 3. When its input ends, it deletes DIR and exits.
 */
import { once } from "node:events";
import { readFileSync, readdirSync, rmSync, writeFileSync, writeSync } from "node:fs";
import { type AddressInfo, Server } from "node:net";
import { pollUntil, sleep } from "@trireme/base";
import { parseConfig } from "@trireme/config";
import { PORTS, createCluster } from "@trireme/machine";
import { createMemoryStore } from "@trireme/store-client";
import { listenOnPair } from "@trireme/system";
import { createLogger } from "@trireme/telemetry";
import { createControl } from "../app.ts";
import { controlFlags } from "../config.ts";

const NAME = "server1";
const CLUSTER = "test";
const ADDRESS = "127.0.0.1";
/** The store keeps its history for one to two such periods. */
const COMPACT_MS = 300_000;

const dir = process.argv[2]!;
if (readdirSync(dir).some((name) => name !== "control.log"))
  throw new Error(`${dir} is not empty, and would be deleted`);
// The input also ends if the parent is killed.
process.stdin.resume().on("end", () => {
  rmSync(dir, { recursive: true, force: true, maxRetries: 3 });
  process.exit(0);
});

await createCluster({ name: NAME, role: "server", address: ADDRESS, dir, cgroup: "" }, CLUSTER, async () => undefined);
const [rest, grpc] = await listenOnPair(async (port) => {
  const server = new Server({ noDelay: true }).listen(port, ADDRESS);
  await once(server, "listening");
  return server;
});
const restPort = (rest.address() as AddressInfo).port;
const own = `${ADDRESS}:${restPort}`;
const flags = { name: NAME, address: ADDRESS, "pki-dir": `${dir}/pki`, "api-servers": own, "store-endpoints": own };
const argv = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
const config = {
  ...parseConfig(controlFlags, argv, {}),
  clusterName: CLUSTER,
  historyDir: `${dir}/history`,
  workerDir: import.meta.dirname,
  storeEndpoints: [],
  restPort,
  grpcPort: restPort + 1,
  metricsPort: 0,
  schedulerMetricsPort: 0,
  controllersMetricsPort: 0,
  stateMetricsPort: 0,
  storeMetricsPort: 0,
  natsMetricsPort: 0,
};
const store = createMemoryStore();
const control = await createControl(config, createLogger("control"), { store, sockets: { rest, grpc } });
await control.start();
// The parent limits the wait.
await pollUntil(() => control.holderOf("controllers") === NAME, { intervalMs: 10, timeoutMs: Infinity });
const kubeconfig = readFileSync(`${dir}/admin.kubeconfig`, "utf8").replace(`${ADDRESS}:${PORTS.https}`, own);
writeFileSync(`${dir}/kubeconfig`, kubeconfig, { mode: 0o600 });
writeSync(3, "ready\n");

// The renewals of Leases advance the revision in each period.
for (;;) {
  const revision = await store.readRevision();
  await sleep(COMPACT_MS);
  await store.compact(revision);
}
