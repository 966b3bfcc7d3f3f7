// The load of the part `matrix`, on the first server. Values are operations per second.
import { assert, sleep } from "@trireme/base";
import { Client, isOk, until } from "../client.ts";
import type { Cluster } from "../clusters.ts";
import { type Job, type Load, type Reading, SELECTED, cpuSecondsOf } from "../load.ts";
import { type Cell, Collection } from "./cells.ts";
import { KINDS, ROUTE_DEFINITION, SIZES } from "./objects.ts";
import { Operator } from "./operator.ts";

const WARM_UP_MS = 200;
const CELL_MS = 700;
const TIMEOUT_MS = 90_000;
const GET_INTERVAL_MS = 10;

/** Returns a function that connects as the default ServiceAccount of a new namespace. */
async function createOperator(admin: Client, { servers, credentials }: Cluster, name: string) {
  const namespace = await admin.createNamespace(name);
  await admin.call("POST", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", {
    metadata: { name },
    roleRef: { kind: "ClusterRole", name: "cluster-admin" },
    subjects: [{ kind: "ServiceAccount", name: "default", namespace: name }],
  });
  const path = `${namespace}/serviceaccounts/default/token`;
  const { status } = await admin.call<{ status: { token: string } }>("POST", path, { spec: {} });
  return () => new Operator(servers[0]!.address, credentials.ca, status.token);
}

/** Runs a cell until the operations that began within `ms` have ended. Returns their number. */
async function repeat({ name, clients, run }: Cell, ms: number): Promise<number> {
  const end = performance.now() + ms;
  let count = 0;
  const loop = async (): Promise<void> => {
    while (performance.now() < end && (await run()) !== false) count++;
  };
  const timer = setTimeout(() => assert(false, `timed out in the cell "${name}"`), TIMEOUT_MS);
  await Promise.all(Array.from({ length: clients }, loop));
  clearTimeout(timer);
  return count;
}

/** `getP99Ms` is the latency of another user's small reads meanwhile. `cpuMs` is that of all servers per operation. */
async function measure({ servers }: Cluster, cell: Cell, bystander: Operator): Promise<Reading[]> {
  const latencies: number[] = [];
  const ended = new AbortController();
  const read = async (): Promise<void> => {
    for (; !ended.signal.aborted; await sleep(GET_INTERVAL_MS)) {
      const sentAt = performance.now();
      await bystander.send({ path: "/api/v1/namespaces/bystander" });
      latencies.push(performance.now() - sentAt);
    }
  };
  const cpuBefore = cpuSecondsOf(servers);
  const startedAt = performance.now();
  const reading = read();
  const count = await repeat(cell, CELL_MS);
  const value = (count * 1000) / (performance.now() - startedAt);
  const cpuMs = ((cpuSecondsOf(servers) - cpuBefore) * 1000) / count;
  ended.abort();
  await reading;
  const getP99Ms = latencies.toSorted((a, b) => a - b)[Math.floor(latencies.length * 0.99)]!;
  return [{ figure: cell.name, value, details: { cpuMs, getP99Ms } }];
}

export async function* matrixLoad({ cluster, rounds }: Job): Load {
  const admin = new Client(cluster.servers[0]!.address, cluster.credentials);
  await admin.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", ROUTE_DEFINITION);
  const connect = await createOperator(admin, cluster, "operator");
  const bystander = (await createOperator(admin, cluster, "bystander"))();
  await until("the definition", async () => isOk(await admin.send("GET", "/apis/example.test/v1/routes")));
  for (const kind of KINDS) {
    for (const size of SIZES) {
      const collection = new Collection(kind, size, admin, connect);
      const cells = collection.cells().filter(({ name }) => SELECTED.test(name));
      if (cells.length === 0) continue;
      await collection.fill();
      yield [];
      for (const cell of cells) {
        // A deletion needs the objects of a creation, so it has no warm-up and one round.
        const isDeletion = cell.name.startsWith("delete");
        if (!isDeletion) await repeat({ ...cell, clients: 1 }, WARM_UP_MS);
        for (let round = isDeletion ? 1 : rounds; round > 0; round--) yield measure(cluster, cell, bystander);
      }
      await collection.remove();
      yield [];
    }
  }
}
