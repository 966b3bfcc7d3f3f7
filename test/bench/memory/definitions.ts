// Measures a server's memory usage and startup time before and after installing hundreds of CRDs.
import { sleep } from "@trireme/base";
import { apiRequest } from "../../e2e/api-request.ts";
import { type ClusterStatus, adminCredentials, kubectl, status, triOk } from "../../e2e/cluster.ts";
import { printFigure } from "../report/figures.ts";
import { type Figures, MB, type Memory, medians, memoryOf, printMemory, sumOf } from "./readings.ts";

const DEFINITIONS = Number(process.env["TRIREME_BENCH_DEFINITIONS"] ?? 500);
/** Number of fields per schema, which yields a 22 kB CRD. */
const FIELDS = 90;
const CONCURRENCY = 4;
/** Idle processes collect garbage every 30 s and return its memory within another 30 s. */
const SETTLE_MS = 90_000;
const STARTS = 2;
const POLL_MS = 50;
/** Maximum allowed increase in the combined memory of the control and store processes, and in startup time. */
const GOALS = { mb: 60, startMs: 1_000 };

/** Returns the memory usage of the control and store processes, averaged over all servers. */
function reading({ servers }: ClusterStatus): Figures {
  const average = (name: "control" | "store"): Memory => {
    const { rss, pss } = sumOf(servers.map(({ pids }) => memoryOf(pids[name])));
    return { rss: Math.round(rss / servers.length), pss: Math.round(pss / servers.length) };
  };
  const parts = { control: average("control"), store: average("store") };
  return new Map(Object.entries({ ...parts, "control and store": sumOf(Object.values(parts)) }));
}

async function measure(state: string, before?: Figures): Promise<Figures> {
  const figures = await medians(reading);
  printMemory(state, figures, before, (figure, { pss }) => {
    if (before === undefined) return undefined;
    const growth = (pss - before.get(figure)!.pss) / MB;
    return figure === "control and store" ? { growth, goal: GOALS.mb, reached: growth < GOALS.mb } : { growth };
  });
  return figures;
}

/** Restarts a server several times. Returns the shortest time until it was ready. */
async function measureStart(state: string, before?: number): Promise<number> {
  const { server: _, ...identity } = await adminCredentials();
  const times: number[] = [];
  for (let i = 0; i < STARTS; i++) {
    await triOk("host", "kill", "server3");
    const { servers } = await status();
    const address = servers.find(({ name }) => name === "server3")!.endpoints.https;
    const isReady = (): Promise<boolean> =>
      apiRequest(address, identity, { method: "GET", path: "/readyz", timeoutMs: 1_000 }).then(
        (response) => response.status === 200,
        () => false,
      );
    const started = performance.now();
    const start = triOk("host", "start", "server3");
    while (!(await isReady())) await sleep(POLL_MS);
    times.push(performance.now() - started);
    await start;
  }
  const ms = Math.round(Math.min(...times));
  const details =
    before === undefined ? {} : { growth: ms - before, goal: GOALS.startMs, reached: ms - before < GOALS.startMs };
  printFigure({ bench: "memory", figure: `start, ${state}`, unit: "ms", value: ms, baseline: before, details });
  return ms;
}

function definition(i: number): object {
  const plural = `things${i}`;
  const group = `g${i % 50}.bench.example.com`;
  const field = (j: number): [string, object] => [
    `field${i % 7}x${j}`,
    {
      description: `Field ${j} of resource ${i}. `.padEnd(90, "It has a text of usual length. "),
      type: "object",
      properties: { name: { type: "string", maxLength: 63 + (i % 5) }, size: { type: "integer", minimum: j } },
    },
  ];
  const spec = { type: "object", properties: Object.fromEntries(Array.from({ length: FIELDS }, (_, j) => field(j))) };
  const openAPIV3Schema = { type: "object", properties: { spec, status: { type: "object", properties: {} } } };
  return {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: `${plural}.${group}` },
    spec: {
      group,
      names: { plural, singular: `thing${i}`, kind: `Thing${i}` },
      scope: "Namespaced",
      versions: [
        { name: "v1", served: true, storage: true, subresources: { status: {} }, schema: { openAPIV3Schema } },
      ],
    },
  };
}

async function install(): Promise<void> {
  const { server, ...identity } = await adminCredentials();
  const path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < DEFINITIONS) {
      const { status: code, body } = await apiRequest(server, identity, {
        method: "POST",
        path,
        body: definition(next++),
      });
      if (code !== 201) throw new Error(`POST ${path}: ${code} ${JSON.stringify(body)}`);
    }
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, work));
}

export async function measureDefinitions(): Promise<void> {
  await triOk("up", "--nodes", "1");
  const start = await measureStart("no definitions");
  await sleep(SETTLE_MS);
  const before = await measure("no definitions");
  await install();
  await kubectl("api-resources");
  await sleep(SETTLE_MS);
  await measure(`${DEFINITIONS} definitions`, before);
  await measureStart(`${DEFINITIONS} definitions`, start);
  await sleep(SETTLE_MS);
  await measure(`${DEFINITIONS} definitions, after restarts`, before);
}
