/** Goal: a request is executed at most once, wherever its server stops. No controllers run. */
import { type KubeObject, PROJECTS, type Project, REQUESTS, type Resource, SERVICEACCOUNTS } from "@trireme/api";
import { type Clock, systemClock } from "@trireme/base";
import type { InspectRequest } from "@trireme/contracts";
import type { DeployRequest } from "@trireme/proto/trireme/api/v1/deploy";
import { storeOf, writeSpec } from "@trireme/release";
import { type StoreClient, type TxnRequest, createMemoryStore } from "@trireme/store-client";
import { afterAll, describe, expect, it } from "vitest";
import { ADMIN, type Fixture, startPipeline } from "../../testing/fixture.ts";
import { apiAs } from "../pipeline/caller-api.ts";
import { requestsOf, specRequestId } from "../registry/kinds/projects.ts";
import { execute } from "./deploy.ts";
import type { DeployCall } from "./follow.ts";
import { readRequest } from "./request.ts";
import { wait } from "./wait.ts";

const store = createMemoryStore();
/** By namespace: awaited before each write of the first server. */
const gates = new Map<string, (key: string) => Promise<unknown> | undefined>();
async function txn(request: TxnRequest) {
  const [, gate] = [...gates].find(([name]) => request.compare[0]?.key.split("/").includes(name)) ?? [];
  await gate?.(request.compare[0]!.key);
  return store.txn(request);
}
const gated = new Proxy(store, {
  get: (_, name: keyof StoreClient) => (name === "txn" ? txn : store[name].bind(store)),
});
const first = await startPipeline(gated);
const second = await startPipeline(store);
afterAll(() => Promise.all([first.stop(), second.stop()]));
const api = apiAs(second.pipeline, ADMIN);

const images = {
  list: async () => ({ images: [], architectures: [] }),
  inspect: async (_: unknown, { image }: InspectRequest) =>
    ({ status: "found", image: { reference: image, architectures: [], config: {} } }) as const,
};

type Source = DeployRequest["source"];

interface Options extends Partial<Pick<DeployCall, "admit">> {
  readonly requestId?: string;
  readonly timeoutSeconds?: number;
  /** Multiplies the durations that the server measures. */
  readonly speed?: number;
}

function callOf({ pipeline }: Fixture, { speed = 1, admit = () => () => {} }: Options) {
  const clock = { ...systemClock, monotonic: () => speed * performance.now() };
  const { signal } = new AbortController();
  return [
    { pipeline, images, clock },
    { caller: ADMIN, signal, turn: () => undefined, admit, report() {} },
  ] as const;
}

async function send(
  server: Fixture,
  namespace: string,
  source: Source,
  { requestId = "one", ...options }: Options = {},
) {
  const { timeoutSeconds } = options;
  const [parts, call] = callOf(server, options);
  return execute(parts, call, await readRequest(call, { requestId, namespace, source, timeoutSeconds, dryRun: false }));
}

const outcomeOf = async (...args: Parameters<typeof send>) => (await (await send(...args)).follow()).type;

/** Sends a request to the first server, which freezes before a write. Returns the function that thaws it. */
async function freeze(namespace: string, source: Source, writes: number) {
  const frozen = Promise.withResolvers<void>();
  const thawed = Promise.withResolvers<void>();
  gates.set(namespace, () => (writes-- === 0 ? (frozen.resolve(), thawed.promise) : undefined));
  const sent = send(first, namespace, source);
  await Promise.race([frozen.promise, sent.then(() => expect.fail("the request has fewer writes"))]);
  return () => {
    thawed.resolve();
    return sent;
  };
}

/** A project cannot hold ServiceAccounts, so the server writes them. */
function manifest(value: string, map = "map"): Source {
  const accounts = ["a", "b"].map((name) => ({
    apiVersion: "v1",
    kind: "ServiceAccount",
    metadata: { name, labels: { value } },
  }));
  const items = [...accounts, { apiVersion: "v1", kind: "ConfigMap", metadata: { name: map } }];
  return { $case: "manifest", value: JSON.stringify({ kind: "List", items }) };
}

async function valuesIn(namespace: string) {
  const { items } = await api.resource<KubeObject>(SERVICEACCOUNTS, namespace).list();
  return items.flatMap(({ metadata }) => metadata.labels?.["value"] ?? []);
}

describe.concurrent("a manifest", () => {
  // The writes are the namespace, the two objects, the version and the Project.
  it.each([0, 1, 2, 3, 4])("is completed after %i writes, and the first server undoes nothing", async (writes) => {
    const name = `frozen-${writes}`;
    const thaw = await freeze(name, manifest("1"), writes);
    await expect(send(second, name, undefined)).rejects.toMatchObject({ code: "NotFound" });
    await send(second, name, manifest("1"));
    expect(await valuesIn(name)).toEqual(["1", "1"]);
    await send(second, name, manifest("2"), { requestId: "two" });
    expect(await (await thaw()).follow()).toMatchObject({ type: "Superseded" });
    expect(await valuesIn(name)).toEqual(["2", "2"]);
  });

  it("waits for the release of another manifest until its timeout", async () => {
    await send(second, "busy", manifest("1"));
    const sent = send(second, "busy", manifest("2", "other"), { requestId: "two", speed: 10_000 });
    await expect(sent).rejects.toThrow("timed out waiting for another release of busy");
    expect(await valuesIn("busy")).toEqual(["1", "1"]);
  });

  it("backs off while the Project keeps changing, and then fails as unavailable", async () => {
    await send(second, "contested", manifest("0"), { requestId: "zero" });
    const delays: number[] = [];
    gates.set("contested", async (key) => {
      const body = { metadata: { labels: { round: `${delays.length}` } } };
      if (key.includes("serviceaccounts"))
        await api.resource(PROJECTS, "contested").patch("contested", { type: "merge", body });
    });
    const after: Clock["after"] = (ms, run) => {
      delays.push(ms);
      return systemClock.after(0, run);
    };
    const [parts, call] = callOf(first, {});
    const request = { requestId: "one", namespace: "contested", source: manifest("1"), dryRun: false };
    const sent = execute({ ...parts, clock: { ...parts.clock, after } }, call, await readRequest(call, request));
    await expect(sent).rejects.toMatchObject({ code: "ServiceUnavailable" });
    expect([delays, await valuesIn("contested")]).toEqual([
      [500, 1000, 1500],
      ["0", "0"],
    ]);
  });

  it("has the namespace of its client and 300 s by default, and at most a day", async () => {
    const request = { requestId: "a".repeat(128), namespace: "", source: manifest("1"), dryRun: false };
    const read = (options: object) => readRequest(callOf(first, {})[1], { ...request, ...options });
    expect(await read({})).toMatchObject({ namespace: "default", timeoutMs: 300_000 });
    expect((await read({})).source!.value).toEqual({ text: request.source!.value, namespace: "default" });
    expect(await read({ defaultNamespace: "shop" })).toMatchObject({ namespace: "shop" });
    expect(await read({ timeoutSeconds: 86_400 })).toMatchObject({ timeoutMs: 86_400_000 });
    await expect(read({ timeoutSeconds: 86_401 })).rejects.toThrow("timeout_seconds");
  });

  it("holds seats for its writes until it is accepted, and one for its watch until it has ended", async () => {
    const taken: string[] = [];
    const released: string[] = [];
    const admit = (seat: string) => {
      taken.push(seat);
      return () => void released.push(seat);
    };
    const { follow } = await send(second, "default", manifest("1"), { admit, speed: 10_000 });
    expect(released).toEqual(["mutating", "bufferedBytes", "bufferedBytes", "bufferedBytes"]);
    await expect(follow()).rejects.toMatchObject({ code: "Timeout" });
    expect(taken.slice(4)).toEqual(["longRunning"]);
    expect(released).toEqual(taken);
  });
});

describe.concurrent("a compose file", () => {
  const file = "services: {web: {image: web}}";
  const compose: Source = { $case: "compose", value: { file, variables: {}, files: {}, profiles: [] } };
  const projects = (name: string) => api.resource<Project>(PROJECTS, name);

  // The writes are the namespace, the version and the Project.
  it.each([0, 1, 2])("is submitted once after %i writes, and the first server undoes nothing", async (writes) => {
    const name = `project-${writes}`;
    const thaw = await freeze(name, compose, writes);
    await send(second, name, compose);
    await writeSpec(storeOf(api, name), { suspend: true, cause: "stop" });
    const message = expect.stringContaining("superseded this one: stop by admin");
    expect(await (await thaw()).follow()).toMatchObject({ type: "Superseded", message });
    expect(await projects(name).get(name)).toMatchObject({ metadata: { generation: 2 }, spec: { suspend: true } });
  });

  it("is among the 20 requests of its Project, which no user can change", async () => {
    await send(second, "ledger", manifest("1"));
    const keys = Array.from({ length: 21 }, (_, i) => String(i).padStart(32, "0"));
    for (const key of keys)
      await writeSpec(storeOf(api, "ledger"), { requestID: specRequestId({ key, digest: key }, "a") });
    for (const forged of [null, "[]"])
      await projects("ledger").patch("ledger", {
        type: "merge",
        body: { metadata: { annotations: { [REQUESTS]: forged } } },
      });
    expect(requestsOf(await projects("ledger").get("ledger")).map(({ key }) => key)).toEqual(keys.slice(1));
  });

  it("ends with a timeout if no controller accepts it", async () => {
    await expect(outcomeOf(second, "ignored", compose, { speed: 1000 })).rejects.toMatchObject({ code: "Timeout" });
    expect((await projects("ignored").get("ignored")).spec.timeoutSeconds).toBe(300);
  });

  it("passes its timeout to the Project", async () => {
    await send(second, "timed", compose, { timeoutSeconds: 7 });
    expect((await projects("timed").get("timed")).spec.timeoutSeconds).toBe(7);
  });

  it("keeps three shortened problems after a later request", async () => {
    await send(second, "long", compose);
    const target = { resource: PROJECTS as Resource, namespace: "long", name: "long", subresource: "status" };
    const problems = ["a", "b", "c", "d"].map((name) => ({ id: "not-ready", name, message: "x".repeat(900) }));
    const conditions = [
      { type: "Finished", status: "True", reason: "Failed", lastTransitionTime: "2020-01-01T00:00:00Z" },
    ];
    const body = { status: { phase: "Failed", observedGeneration: 1, conditions, problems } };
    await second.pipeline.patch(ADMIN, target, { type: "merge", body });
    await send(second, "long", compose, { requestId: "two" });
    const kept = ["a", "b", "c"].map((name) => ({ name, message: expect.stringMatching(/^.{400,510}$/) }));
    expect(await (await send(second, "long", undefined)).follow()).toMatchObject({ type: "Failed", problems: kept });
  });

  it("does not have the outcome of the previous generation", async () => {
    const target = { resource: PROJECTS as Resource, namespace: "stale", name: "stale" };
    await send(second, "stale", compose);
    const condition = { status: "True", reason: "Succeeded", lastTransitionTime: "2020-01-01T00:00:00Z" };
    const conditions = ["Finished", "Released"].map((type) => ({ ...condition, type }));
    const body = { status: { phase: "Succeeded", observedGeneration: 1, conditions } };
    await second.pipeline.patch(ADMIN, { ...target, subresource: "status" }, { type: "merge", body });
    const waits = () =>
      Promise.all(["", "Released"].map((type) => wait(...callOf(second, { speed: 1000 }), target, type, 1000)));
    expect(await waits()).toMatchObject([{ type: "Succeeded" }, { type: "Succeeded" }]);
    await send(second, "stale", compose, { requestId: "two" });
    expect(await waits()).toMatchObject([{ type: "Failed" }, { type: "Failed" }]);
    expect(await outcomeOf(second, "stale", undefined)).toBe("Succeeded");
  });
});
