/**
 * Goal: a Go client can decode every object that the apiserver accepts. Method: put one awkward value at a time into a
 * valid object of each kind, and let kubectl decode the list of the accepted objects, from JSON and from protobuf.
 * `TRIREME_SEED` selects other fields and values.
 */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { Agent } from "node:https";
import type { AddressInfo } from "node:net";
import { type Message, type Resource, SERVED_RESOURCES, type Scalar, apiVersionOf, PODS } from "@trireme/api";
import { createPrng } from "@trireme/base";
import { type StoreClient, createMemoryStore } from "@trireme/store-client";
import { afterEach, beforeEach, expect, it } from "vitest";
import { parse } from "yaml";
import { encodeObject } from "../../services/apiserver/src/storage/codec.ts";
import { keyOfObject } from "../../services/apiserver/src/storage/keys.ts";
import { podNamed } from "../../services/apiserver/testing/fixture.ts";
import { type ServerFixture, sendTo, startServer } from "../../services/apiserver/testing/server-fixture.ts";
import { kubectlPath } from "../e2e/cluster.ts";
import { run } from "../e2e/process.ts";

const SEED = Number(process.env["TRIREME_SEED"] ?? 1);
const OBJECTS_PER_KIND = 250;
const ENCODINGS = ["application/json", "application/vnd.kubernetes.protobuf"];

const { rawJSON } = JSON as unknown as { rawJSON: (text: string) => unknown };
const NUMBERS = [
  ..."0 -0 1.0 1.5 1e3 1e18 1e21 1e400 2147483647 2147483648 -2147483649 9007199254740993".split(" "),
  ..."9223372036854775807 9223372036854775808 -9223372036854775808 -9223372036854775809".split(" "),
].map(rawJSON);
const TEXTS = ["", "\ud800", "a\udc00b", "\0", "\ufeffa", "\u2028<&>", "1"];
const TIMES = [
  "0000-01-01T00:00:00",
  "0001-01-01T00:00:00",
  "9999-12-31T23:59:59",
  "2026-02-30T00:00:00",
  "2016-12-31T23:59:60",
  "1969-12-31T23:59:59",
  "2026-01-01T1:00:00",
  "2026-01-01t00:00:00",
].flatMap((time) => ["Z", ".5Z", ".999999Z", ".000001+24:00", "-23:59"].map((rest) => time + rest));
const QUANTITIES = "1e2147483648 1e-400 1E 8Ei 1000E 9999999999999999999999 0.0000000001 +.5 5. 1ki 1e 1e1.5 -0 Mi";

const AWKWARD: Record<Scalar, readonly unknown[]> = {
  string: [...TEXTS, 1],
  bool: ["true", 0, false],
  int32: [...NUMBERS, "1"],
  int64: [...NUMBERS, "1"],
  double: NUMBERS,
  quantity: [...NUMBERS, ...QUANTITIES.split(" "), " 1 ", ""],
  intOrString: [...NUMBERS, ...TEXTS, "2147483648%", true],
  time: [...TIMES, "", 0],
  microTime: [...TIMES, "", 0],
  bytes: ["", "YQ", "YQ=", "YR==", "Y===", "====", "YQ==YQ==", "Y\r\nQ==", "Y Q==", "-_-_", [1]],
  strings: [[null], [], TEXTS],
  any: [[], "a", {}, ...[...NUMBERS, ...TEXTS, [null]].map((value) => ({ "f:\ud800": value }))],
};

type Json = Record<string, unknown>;
/** Returns a copy of a value with one change. */
type Edit = (value: unknown) => unknown;

/** The edits that put each awkward value of a type into one field. */
interface Target {
  readonly type: Scalar | "message";
  readonly edits: readonly Edit[];
}

/** Returns the fields at and below a type. An edit adds the required fields of the messages that it creates. */
function targetsOf(type: Scalar | Message): Target[] {
  if (typeof type === "string") return [{ type, edits: [null, ...AWKWARD[type]].map((value) => () => value) }];
  const below = Object.entries(type.fields).flatMap(([name, { definition }]) => {
    const within =
      (edit: Edit): Edit =>
      (given) => {
        const object = (given ?? required(type)) as Json;
        const old = object[name];
        if (definition.shape === "one") return { ...object, [name]: edit(old) };
        // The key is valid in labels and in resource lists.
        if (definition.shape === "map") return { ...object, [name]: { ...(old as Json), cpu: edit(undefined) } };
        const [first, ...rest] = (old ?? []) as unknown[];
        return { ...object, [name]: [edit(first), ...rest] };
      };
    return targetsOf(definition.of).map((target) => ({ ...target, edits: target.edits.map(within) }));
  });
  return [{ type: "message", edits: [() => null, () => ({})] }, ...below];
}

function required(type: Scalar | Message): unknown {
  if (typeof type === "string") return { string: "a", int32: 1, int64: 1, intOrString: 1 }[type as string];
  const fields = Object.entries(type.fields).filter(([, { presence }]) => presence === "required");
  return Object.fromEntries(
    fields.map(([name, { definition }]) => {
      const value = definition.values?.[0] ?? required(definition.of);
      return [name, { one: value, list: [value], map: { a: value } }[definition.shape]];
    }),
  );
}

const agent = new Agent({ keepAlive: true });
let store: StoreClient;
let server: ServerFixture;
beforeEach(async () => {
  store = createMemoryStore();
  server = await startServer(undefined, store);
});
afterEach(() => {
  agent.destroy();
  return server.stop();
});

/** Returns whether the request was accepted. */
async function send(resource: Resource, method: string, suffix: string, body: unknown): Promise<boolean> {
  const prefix = `/${resource.group === "" ? "api" : "apis"}/${apiVersionOf(resource)}`;
  const path = `${prefix}${resource.namespaced ? "/namespaces/default" : ""}/${resource.resource}${suffix}`;
  const headers = method === "PATCH" ? { "content-type": "application/merge-patch+json" } : {};
  const { status, text } = await sendTo(server.dir, server.ports.rest, path, { method, body, headers, agent });
  expect(status, `${JSON.stringify(body)}: ${text}`).toBeLessThan(500);
  return status < 300;
}

/**
 * Returns kubectl's output for a resource. `rollout resume` decodes a list of any kind into Go's types, and then names
 * each object in an error. A proxy selects the encoding, since kubectl accepts JSON only but decodes what it receives.
 */
async function decode({ resource: plural, version, group }: Resource, encoding: string): Promise<string> {
  const proxy = createServer(async ({ url = "" }, response) => {
    const accept = url.split("?")[0]!.endsWith(`/${plural}`) ? encoding : "application/json";
    const { status, headers, bytes } = await sendTo(server.dir, server.ports.rest, url, { headers: { accept }, agent });
    response.writeHead(status, { "content-type": String(headers["content-type"]) }).end(bytes);
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  const flags = [`--server=http://127.0.0.1:${(proxy.address() as AddressInfo).port}`, "--kubeconfig=/dev/null"];
  const args = ["rollout", "resume", `${plural}.${version}.${group}`, "--cache-dir=cache", ...flags];
  const { stdout, stderr } = await run(await kubectlPath(), args, { cwd: server.dir }).finally(() => proxy.close());
  return stdout + stderr;
}

/** kubectl has no Go types for these groups. */
const UNTYPED = ["apiextensions.k8s.io", "apiregistration.k8s.io", "trireme.dev"];
const KINDS = SERVED_RESOURCES.filter(
  ({ group, verbs }) => verbs.includes("create") && verbs.includes("list") && !UNTYPED.includes(group),
).map((resource) => [`${apiVersionOf(resource)} ${resource.kind}`, resource] as const);
const VALID = parse(readFileSync(new URL("kubectl-decodes.yaml", import.meta.url), "utf8")) as Record<string, Json>;

it.each(KINDS)("kubectl decodes each accepted %s", async (key, resource) => {
  const prng = createPrng(SEED);
  const pick = <T>(list: readonly T[]): T => list[prng.int(0, list.length - 1)]!;
  // Each type has the same chance, although most fields are strings.
  const types = [...Map.groupBy(targetsOf(resource.schema).slice(1), ({ type }) => type).values()];
  let accepted = 0;
  for (let i = 1; i <= OBJECTS_PER_KIND; i++) {
    const name = resource.kind === "IPAddress" ? `10.96.${i}.1` : `a${i}`;
    const edit = pick(pick(pick(types)).edits);
    const object = edit({ ...(VALID[key] ?? VALID[resource.kind]), metadata: { name } }) as Json;
    if (!(await send(resource, "POST", "", object))) continue;
    accepted++;
    if (object["status"]) await send(resource, "PATCH", `/${name}/status`, { status: object["status"] });
  }
  expect(accepted).toBeGreaterThan(10);
  for (const encoding of ENCODINGS) {
    const output = await decode(resource, encoding);
    const decoded = output.match(/(?:resuming is not supported|is not paused|resumed)$/gm) ?? [];
    expect(decoded.length, `${encoding}: ${output.slice(0, 1000)}`).toBeGreaterThanOrEqual(accepted);
  }
});

it.each(ENCODINGS)("kubectl fails on %s that Go cannot decode", async (encoding) => {
  const pod = { ...podNamed("a"), spec: { containers: [], overhead: { cpu: "x" } } };
  await store.put({ key: keyOfObject(PODS, "default", "a"), value: encodeObject(pod) });
  expect(await decode(PODS, encoding)).toContain("quantities must match");
});
