/** Goal: a request is executed at most once, wherever its server stops. No controllers run. */
import {
  CONFIGMAPS,
  type ConfigMap,
  LEASES,
  type Lease,
  PROJECTS,
  type Project,
  REQUESTS,
  type Resource,
} from "@trireme/api";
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
  /** Advances the server's time of day. */
  readonly laterMs?: number;
  /** Multiplies the durations that the server measures. */
  readonly speed?: number;
}

function callOf({ pipeline }: Fixture, { laterMs = 0, speed = 1, admit = () => () => {} }: Options) {
  const clock = { ...systemClock, now: () => Date.now() + laterMs, monotonic: () => speed * performance.now() };
  const { signal } = new AbortController();
  return [
    { pipeline, images, clock },
    { caller: ADMIN, signal, turn: () => undefined, admit, report() {} },
  ] as const;
}

function send(server: Fixture, namespace: string, source: Source, { requestId = "one", ...options }: Options = {}) {
  const { timeoutSeconds } = options;
  return execute(
    ...callOf(server, options),
    readRequest({ requestId, namespace, source, timeoutSeconds, dryRun: false }),
  );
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

function manifest(namespace: string, value: string): Source {
  const maps = ["a", "b"].map((name) => ({ apiVersion: "v1", kind: "ConfigMap", metadata: { name }, data: { value } }));
  const items = [{ apiVersion: "v1", kind: "Namespace", metadata: { name: namespace } }, ...maps];
  return { $case: "manifest", value: JSON.stringify({ kind: "List", items }) };
}

const valuesIn = async (namespace: string) =>
  (await api.resource<ConfigMap>(CONFIGMAPS, namespace).list()).items.flatMap(({ data }) => data?.["value"] ?? []);

describe.concurrent("a manifest", () => {
  // The writes are the namespace, the record, the three objects with one no-op, and the record again.
  it.each([0, 1, 2, 3, 4])("is completed after %i writes, and the first server undoes nothing", async (writes) => {
    const name = `frozen-${writes}`;
    const thaw = await freeze(name, manifest(name, "1"), writes);
    await expect(send(second, name, undefined)).rejects.toMatchObject({ code: "NotFound" });
    expect(await outcomeOf(second, name, manifest(name, "1"))).toBe("Succeeded");
    expect(await valuesIn(name)).toEqual(["1", "1"]);
    await send(second, name, manifest(name, "2"), { requestId: "two" });
    expect(await (await thaw()).follow()).toMatchObject({ type: "Succeeded" });
    expect(await outcomeOf(first, name, manifest(name, "1"))).toBe("Succeeded");
    expect(await valuesIn(name)).toEqual(["2", "2"]);
  });

  it("is not completed after a later change, even if that has restored the earlier content", async () => {
    const name = "changed";
    await send(second, name, manifest(name, "0"), { requestId: "zero" });
    const thaw = await freeze(name, manifest(name, "1"), 2);
    expect(await valuesIn(name)).toEqual(["1", "0"]);
    await send(second, name, manifest(name, "0"), { requestId: "two" });
    expect(await outcomeOf(second, name, manifest(name, "1"))).toBe("Superseded");
    await thaw();
    expect(await valuesIn(name)).toEqual(["0", "0"]);
  });

  it("is not completed after its timeout", async () => {
    await freeze("late", manifest("late", "1"), 3);
    expect(await outcomeOf(second, "late", manifest("late", "1"), { laterMs: 301_000 })).toBe("Failed");
    expect(await valuesIn("late")).toEqual(["1"]);
  });

  it("is completed even if its new object was deleted again", async () => {
    await freeze("deleted", manifest("deleted", "1"), 3);
    await api.resource(CONFIGMAPS, "deleted").delete("a");
    expect(await outcomeOf(second, "deleted", manifest("deleted", "1"))).toBe("Succeeded");
    expect(await valuesIn("deleted")).toEqual(["1", "1"]);
  });

  it("backs off while another call takes the request over, and then fails as unavailable", async () => {
    const leases = api.resource<Lease>(LEASES, "contested");
    gates.set("contested", async (key) => {
      if (!key.includes("configmaps")) return;
      const lease = (await leases.list()).items[0]!;
      await leases.update({ ...lease, spec: { leaseTransitions: (lease.spec?.leaseTransitions ?? 0) + 1 } });
    });
    const delays: number[] = [];
    const after: Clock["after"] = (ms, run) => {
      delays.push(ms);
      return systemClock.after(0, run);
    };
    const [parts, call] = callOf(first, {});
    const request = { requestId: "one", namespace: "contested", source: manifest("contested", "1"), dryRun: false };
    const sent = execute({ ...parts, clock: { ...parts.clock, after } }, call, readRequest(request));
    await expect(sent).rejects.toMatchObject({ code: "ServiceUnavailable" });
    expect([delays, await valuesIn("contested")]).toEqual([[500, 1000, 1500], []]);
  });

  it("has the namespace `default` and 300 s by default, and at most a day", () => {
    const request = { requestId: "a".repeat(128), namespace: "", source: manifest("a", "1"), dryRun: false };
    expect(readRequest(request)).toMatchObject({ namespace: "default", timeoutMs: 300_000 });
    expect(readRequest({ ...request, timeoutSeconds: 86_400 }).timeoutMs).toBe(86_400_000);
    expect(() => readRequest({ ...request, timeoutSeconds: 86_401 })).toThrow("timeout_seconds");
  });

  it("is remembered until its timeout has passed and it is not among the latest 20", async () => {
    const leases = api.resource<Lease>(LEASES, "many");
    for (let i = 0; i < 22; i++) await send(second, "many", manifest("many", "1"), { requestId: `${i}`, laterMs: i });
    expect((await leases.list()).items).toHaveLength(22);
    await send(second, "many", manifest("many", "1"), { laterMs: 400_000 });
    expect((await leases.list()).items).toHaveLength(20);
    await expect(send(second, "many", undefined, { requestId: "2" })).rejects.toMatchObject({ code: "NotFound" });
    expect(await outcomeOf(second, "many", undefined, { requestId: "3" })).toBe("Succeeded");
  });

  function jobs(length: number): Source {
    const template = { spec: { restartPolicy: "Never", containers: [{ name: "job", image: "job" }] } };
    const job = { apiVersion: "batch/v1", kind: "Job", metadata: { name: "job" }, spec: { template } };
    return { $case: "manifest", value: JSON.stringify({ kind: "List", items: Array.from({ length }, () => job) }) };
  }

  it("may have 500 workloads", async () => {
    await expect(send(second, "default", jobs(501))).rejects.toThrow("more than 500 workloads");
  });

  it("holds seats for its writes until it is accepted, and one for each watch until it has ended", async () => {
    const taken: string[] = [];
    const released: string[] = [];
    const admit = (seat: string) => {
      taken.push(seat);
      return () => void released.push(seat);
    };
    const { follow } = await send(second, "default", jobs(1), { admit, speed: 10_000 });
    expect(released).toEqual(["mutating", "bufferedBytes"]);
    expect(await follow()).toMatchObject({ type: "Failed", message: "the rollout has timed out" });
    expect(taken).toEqual(["mutating", "bufferedBytes", "longRunning", "longRunning"]);
    expect(released).toEqual(taken);
  });

  /** Returns the Lease of a request that has written nothing else, and the function that lets it continue. */
  async function recorded(name: string) {
    const thaw = await freeze(name, manifest(name, "1"), 2);
    const { metadata } = (await api.resource<Lease>(LEASES, name).list()).items[0]!;
    return { thaw, lease: metadata.name, state: JSON.parse(metadata.annotations![REQUESTS]!) };
  }

  it.each(["changes", "replaces"])("does not succeed unwritten if a user %s its record", async (name) => {
    const { thaw, lease, state } = await recorded(name);
    const outcome = { type: "Succeeded", message: "", problems: [] };
    const metadata = { name: lease, annotations: { [REQUESTS]: JSON.stringify({ ...state, step: "ended", outcome }) } };
    const leases = api.resource<Lease>(LEASES, name);
    if (name === "replaces") await leases.delete(lease);
    await leases.update({ metadata, spec: { holderIdentity: "tenant" } });
    if (name === "replaces") return expect(thaw()).rejects.toThrow("is malformed");
    await thaw();
    expect(await valuesIn(name)).toEqual(["1", "1"]);
  });

  it("does not have the outcome of a release to which a user has given its hashes", async () => {
    const { thaw, lease, state } = await recorded("posing");
    const requestID = specRequestId({ key: lease.slice(-32), digest: state.digest }, "a");
    await writeSpec(storeOf(api, "posing"), { requestID });
    await api.resource(LEASES, "posing").delete(lease);
    await expect(thaw()).rejects.toMatchObject({ code: "AlreadyExists" });
  });

  it("is not executed again if a user has replaced its record", async () => {
    await send(second, "damaged", manifest("damaged", "1"));
    const leases = api.resource<Lease>(LEASES, "damaged");
    const { name, annotations = {} } = (await leases.list()).items[0]!.metadata;
    await leases.delete(name);
    await leases.create({ metadata: { name, annotations }, spec: {} });
    await expect(send(second, "damaged", manifest("damaged", "1"))).rejects.toThrow("is malformed");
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
    await send(second, "ledger", manifest("ledger", "1"));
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
