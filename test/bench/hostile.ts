/**
 * `tri bench hostile`: latency of other clients while one client writes objects that are expensive to process. The
 * other clients, a Lease reader and a Lease writer, send sequential requests to the same server. Prints the longest
 * latency of each case; the case `nothing` is the baseline.
 */
import { sleep } from "@trireme/base";
import { type ApiClient, createApiClient } from "@trireme/client";
import { adminCredentials, status, tri, triOk } from "../e2e/cluster.ts";
import { expectThat } from "../e2e/process.ts";
import { median, printFigure } from "./report/figures.ts";

const GOAL_MS = 200;
const ROUNDS = 3;
/** Extra measurement time after a write, to cover the work that it triggers in caches and controllers. */
const SETTLE_MS = 1_000;
/** Standby controllers are still starting when `tri up` returns. */
const WARM_UP_MS = 5_000;
const PAUSE_MS = 10;
const GROUP = "hostile.example.com";
const APPLY = { "content-type": "application/apply-patch+yaml" };

const many = <T>(count: number, make: (index: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));
const fields = (count: number, make: (index: number) => unknown): object =>
  Object.fromEntries(many(count, (i) => [`f${i}`, make(i)]));
const object = (properties: object): object => ({ type: "object", properties });
const rules = (...texts: string[]): object => ({ "x-kubernetes-validations": texts.map((rule) => ({ rule })) });
const nested = (depth: number): object => (depth === 0 ? { type: "string" } : object({ a: nested(depth - 1) }));
const pairs = (maxItems: number): object => ({
  type: "array",
  maxItems,
  items: { type: "integer" },
  ...rules("self.all(a, self.all(b, a + b >= 0))"),
});

/** Test cases: a CRD schema for `spec`, and the `spec` of a custom resource to validate against it. */
const SCHEMAS: Readonly<Record<string, readonly [schema: object, spec: unknown]>> = {
  "deep schema": [nested(40), { a: {} }],
  "too deep schema": [nested(1_000), {}],
  "wide schema": [object(fields(5_000, () => ({ type: "string" }))), fields(5_000, () => "x")],
  "quadratic rule": [pairs(1_000), many(1_000, (i) => i)],
  "too expensive rule": [pairs(100_000), []],
  "many rules": [{ type: "integer", ...rules(...many(1_000, (i) => `self != ${i}`)) }, -1],
  "backtracking pattern": [{ type: "string", pattern: "^(a+)+$" }, `${"a".repeat(50_000)}!`],
  "backtracking rule": [
    { type: "string", maxLength: 60_000, ...rules("self.matches('^(a+)+$')") },
    `${"a".repeat(50_000)}!`,
  ],
  "many patterns": [object(fields(2_000, (i) => ({ type: "string", pattern: `${i}a{900}` }))), {}],
};

/** Writes an object with server-side apply. Returns the status code. */
type Apply = (collection: string, name: string, body: object) => Promise<number>;

let definitions = 0;

/** Creates a CRD and, if it is accepted, a custom resource of that kind. Returns the status codes. */
async function writeCustom(apply: Apply, schema: object, spec: unknown): Promise<number[]> {
  const kind = `Case${definitions++}`;
  const plural = `${kind.toLowerCase()}s`;
  const version = { name: "v1", served: true, storage: true, schema: { openAPIV3Schema: object({ spec: schema }) } };
  const code = await apply("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", `${plural}.${GROUP}`, {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    spec: { group: GROUP, names: { plural, kind }, scope: "Cluster", versions: [version] },
  });
  if (code !== 201) return [code];
  return [code, await apply(`/apis/${GROUP}/v1/${plural}`, "one", { apiVersion: `${GROUP}/v1`, kind, spec })];
}

/** Prints and returns the longest latency that `others` see while `write` runs. */
async function measure(
  figure: string,
  others: readonly (() => Promise<number>)[],
  write: (round: number) => Promise<number[]>,
  baseline?: number,
): Promise<number> {
  const times: number[] = [];
  const codes = new Set<number>();
  let isDone = false;
  const probe = async (): Promise<void> => {
    while (!isDone) {
      const started = performance.now();
      const code = await others[times.length % others.length]!();
      expectThat(code < 300, `${figure}: a request of another client failed with ${code}`);
      times.push(performance.now() - started);
      await sleep(PAUSE_MS);
    }
  };
  const writeAll = async (): Promise<void> => {
    for (let round = 0; round < ROUNDS; round++) {
      for (const code of await write(round)) codes.add(code);
      await sleep(SETTLE_MS);
    }
  };
  await Promise.all([probe(), writeAll().finally(() => (isDone = true))]);
  const value = Math.max(...times);
  const details = { median: median(times), codes: [...codes], goal: GOAL_MS, reached: value <= GOAL_MS };
  printFigure({ bench: "hostile", figure, unit: "ms", value, baseline, details });
  return value;
}

async function measureAll(): Promise<void> {
  const address = (await status()).servers[0]!.endpoints.https;
  const { server: _, ...identity } = await adminCredentials();
  // Each client keeps its connection, as an agent does. Otherwise most of the latency would be that of TLS handshakes.
  const connect = () => createApiClient({ ...identity, servers: [address], userAgent: "bench" });
  const attacker = connect();
  const other = connect();
  const applyWith =
    (client: ApiClient): Apply =>
    async (collection, name, content) => {
      const path = `${collection}/${name}?fieldManager=bench`;
      const body = { ...content, metadata: { name } };
      return (await client.raw("PATCH", path, { headers: APPLY, body })).status;
    };
  const apply = applyWith(attacker);
  let leaseTransitions = 0;
  const others = [
    async () => (await other.raw("GET", "/api/v1/nodes")).status,
    () =>
      applyWith(other)("/apis/coordination.k8s.io/v1/namespaces/default/leases", "other", {
        apiVersion: "coordination.k8s.io/v1",
        kind: "Lease",
        spec: { leaseTransitions: leaseTransitions++ },
      }),
  ];
  const baseline = await measure("nothing", others, () => Promise.resolve([]));
  const writeMap = async (round: number): Promise<number[]> => {
    const map = { apiVersion: "v1", kind: "ConfigMap", data: fields(4_000, () => `round ${round}`) };
    return [await apply("/api/v1/namespaces/default/configmaps", "large", map)];
  };
  await measure("ConfigMap of 4,000 keys", others, writeMap, baseline);
  for (const [figure, [schema, spec]] of Object.entries(SCHEMAS)) {
    await measure(figure, others, () => writeCustom(apply, schema, spec), baseline);
  }
  attacker.close();
  other.close();
}

await tri(["down", "--purge"]);
try {
  await triOk("up", "--nodes", "1");
  await sleep(WARM_UP_MS);
  await measureAll();
} finally {
  await tri(["down", "--purge"]);
}
