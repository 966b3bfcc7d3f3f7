/**
 * Goal: no fault loses acknowledged writes or runs a pod twice, and the cluster always recovers. Method: the test kit
 * starts three servers and two nodes, and kills or disconnects them. Throughout, kubectl and a gRPC client write, a
 * visitor sends requests to a Service, and the process list is read twice a second. Each fault is verified.
 * `TRIREME_FAULT` selects one fault.
 */
import { sleep } from "@trireme/base";
import { CONFIGMAPS, NODES, PODS } from "@trireme/grpc-client";
import { type Application, type StartedTriremeContainer, TriremeContainer } from "@trireme/testcontainers";
import { afterAll, beforeAll, expect, it } from "vitest";
import { kubectlPath } from "../e2e/cluster.ts";
import { expectThat, within } from "../e2e/process.ts";
import { lostWrites, parallelRuns } from "./checks.ts";
import { startDocker } from "./docker.ts";
import { Observer } from "./observer.ts";
import { MANIFEST, NAMESPACE, POD_COUNT } from "./workload.ts";
import { type Writer, startWriters } from "./writers.ts";

interface Fault {
  readonly name: string;
  readonly action: "kill" | "partition";
  readonly hosts: (leader: string, follower: string) => string[];
}

/** test/chaos has more faults. A partition lasts until the pods were replaced, which tests fencing. */
const FAULTS: readonly Fault[] = [
  { name: "kill the leader", action: "kill", hosts: (leader) => [leader] },
  { name: "kill a node", action: "kill", hosts: () => ["node1"] },
  { name: "kill two servers: no majority", action: "kill", hosts: (leader, follower) => [leader, follower] },
  { name: "disconnect a node", action: "partition", hosts: () => ["node2"] },
];
const SELECTED = FAULTS.filter(({ name }) => name === (process.env.TRIREME_FAULT ?? name));
expectThat(SELECTED.length > 0, `--fault must be one of: ${FAULTS.map(({ name }) => name).join("; ")}`);

/** Long enough for a leader election, too short for a node to become NotReady. */
const KILLED_MS = 3_000;
const RECOVERY_MS = 90_000;
/** The replacement of a pod waits for the fencing period, which a busy node triples. */
const REPLACED_MS = 180_000;

const cleanup = new AsyncDisposableStack();
let cluster: StartedTriremeContainer;
let app: Application;
let observer: Observer;
let writers: Writer[];

beforeAll(async () => {
  const [docker, kubectl] = await Promise.all([startDocker().then((one) => cleanup.use(one)), kubectlPath()]);
  Object.assign(process.env, docker.env);
  cluster = cleanup.use(await Observer.equip(new TriremeContainer().withServers(3).withNodes(2)).start());
  [observer] = await Promise.all([Observer.start(cluster), cluster.getClient().apply(MANIFEST)]);
  app = cluster.getApplication(NAMESPACE);
  await app.waitUntilHealthy({ timeoutMs: RECOVERY_MS });
  writers = startWriters(cluster, kubectl).map((writer) => cleanup.adopt(writer, () => writer.stop()));
}, 400_000);

afterAll(() => cleanup.disposeAsync());

/** Returns the pod's name for each container. Throws unless exactly these containers run, and all nodes are Ready. */
async function runningContainers(): Promise<Record<string, string>> {
  const client = cluster.getClient();
  for (const { metadata, status } of (await client.resource(NODES).list()).items) {
    const ready = status?.conditions?.find(({ type }) => type === "Ready");
    expect(ready?.status, `${metadata.name} is Ready`).toBe("True");
  }
  const { items } = await client.resource(PODS, NAMESPACE).list();
  const containers = Object.fromEntries(
    items.map(({ metadata, status }) => [status?.containerStatuses?.[0]?.containerID?.split("//")[1], metadata.name]),
  );
  expect(items).toHaveLength(POD_COUNT);
  expect((await observer.samples()).at(-1)).toEqual(containers);
  return containers;
}

function waitUntilReachable(hosts: readonly string[], expected: boolean): Promise<void> {
  return within(RECOVERY_MS, `${hosts.join(", ")} can ${expected ? "" : "not "}be reached`, async () => {
    for (const host of hosts) expect(await observer.isReachable(host)).toBe(expected);
  });
}

it.each(SELECTED)("$name", async ({ action, hosts: select }) => {
  const leader = await cluster.leader();
  const hosts = select(
    leader,
    cluster.servers.find((one) => one !== leader)!,
  );
  const before = await within(RECOVERY_MS, "each container runs once", runningContainers);
  const traffic = app.sendRequests("web", { timeoutMs: 5_000, recoveryMs: 500 });

  await cluster[action](...hosts);
  await waitUntilReachable(hosts, false);
  if (action === "kill") {
    await sleep(KILLED_MS);
    await cluster.start(...hosts);
  } else {
    await app.waitUntilHealthy({ timeoutMs: REPLACED_MS });
    await cluster.heal(...hosts);
  }
  await waitUntilReachable(hosts, true);

  const counts = writers.map(({ acknowledged }) => acknowledged.size);
  await app.waitUntilHealthy({ timeoutMs: RECOVERY_MS });
  const after = await within(RECOVERY_MS, "each container runs once", runningContainers);
  await within(RECOVERY_MS, "both clients write again", () => {
    writers.forEach(({ acknowledged }, i) => expect(acknowledged.size).toBeGreaterThan(counts[i]!));
  });
  await within(RECOVERY_MS, "the store is consistent", () => observer.expectConsistentStore());

  const acknowledged = new Map(writers.flatMap((writer) => [...writer.acknowledged]));
  const { items } = await cluster.getClient().resource(CONFIGMAPS, NAMESPACE).list();
  const found = new Map(items.map(({ metadata, data }) => [metadata.name, data?.["value"]]));
  expect(lostWrites(acknowledged, found)).toEqual([]);
  expect(parallelRuns(await observer.samples())).toEqual([]);
  const { sent, errors } = await traffic.stop();
  expect(sent).toBeGreaterThan(10);
  if (hosts.every((host) => cluster.servers.includes(host))) {
    expect(errors).toEqual({});
    expect(after).toEqual(before);
  } else expect(after).not.toEqual(before);
});
