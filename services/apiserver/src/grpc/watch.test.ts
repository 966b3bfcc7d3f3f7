/** Goal: Watch keeps the promises of manifest.proto. Method: a pipeline and its readiness, on a manual clock. */
import { setImmediate } from "node:timers/promises";
import { CONFIGMAPS, type Resource } from "@trireme/api";
import { ManualClock, errorFrom } from "@trireme/base";
import { EventType, WatchRequest, type WatchResponse } from "@trireme/proto/trireme/api/v1/manifest";
import { createMemoryStore } from "@trireme/store-client";
import { silentLogger } from "@trireme/telemetry";
import { afterEach, beforeEach, expect, it } from "vitest";
import { eventTypeName } from "../../testing/grpc-fixture.ts";
import { ADMIN, type Fixture, startPipeline } from "../../testing/fixture.ts";
import { Readiness } from "../http/health.ts";
import { watchMessages } from "./watch.ts";

let clock: ManualClock;
let fixture: Fixture;
let readiness: Readiness;
let stop: AbortController;
let probes: number;
let hasMajority: boolean;

beforeEach(async () => {
  clock = new ManualClock();
  stop = new AbortController();
  probes = 0;
  hasMajority = true;
  const store = createMemoryStore();
  const readRevision = store.readRevision.bind(store);
  store.readRevision = () => {
    probes++;
    return hasMajority ? readRevision() : new Promise(() => {});
  };
  fixture = await startPipeline(store, clock);
  readiness = new Readiness(fixture.cache, fixture.core.reads, clock, silentLogger);
  readiness.start();
  await pass(100);
});
afterEach(async () => {
  stop.abort();
  readiness.stop();
  await fixture.stop();
});

async function pass(ms: number): Promise<void> {
  for (let left = ms; left > 0; left -= 100) {
    await setImmediate();
    clock.advance(100);
  }
  await setImmediate();
}

interface Watch {
  readonly messages: WatchResponse[];
  /** The code of the error, or "OK". */
  end?: string;
}

async function watch(request: Partial<WatchRequest> = {}): Promise<Watch> {
  const whole = WatchRequest.fromPartial({ resource: CONFIGMAPS, labelSelector: "watched", ...request });
  const messages = watchMessages({ ...fixture, readiness, clock }, { caller: ADMIN, signal: stop.signal }, whole);
  const result: Watch = { messages: [] };
  const read = async (): Promise<string> => {
    for await (const message of messages) result.messages.push(message);
    return "OK";
  };
  void read()
    .catch((thrown: unknown) => errorFrom(thrown).code)
    .then((end) => (result.end = end));
  await pass(100);
  return result;
}

/** Returns the type, the name and the version to resume from of each event. */
function eventsOf({ messages }: Watch): string[] {
  return messages
    .filter(({ eventType }) => eventType !== EventType.HEARTBEAT)
    .map(({ eventType, json, resourceVersion }) => {
      const type = eventTypeName(eventType);
      return `${type} ${JSON.parse(json.toString()).metadata.name} ${resourceVersion}`.trim();
    });
}

const at = (name: string) => ({ resource: CONFIGMAPS as Resource, namespace: "default", name });

/** Creates or changes a ConfigMap, and returns its version. */
async function put(name: string, labels: object = { watched: "1" }): Promise<string> {
  const body = { apiVersion: "v1", kind: "ConfigMap", metadata: { name, labels } };
  const { object } = await fixture.pipeline.patch(ADMIN, at(name), { type: "apply", fieldManager: "test", body });
  await setImmediate();
  return object.metadata.resourceVersion!;
}

it.each(["", "0"])("from version %j, has no version until all existing objects are sent", async (resourceVersion) => {
  await put("b");
  const newest = await put("a");
  const watched = await watch({ resourceVersion });
  expect(eventsOf(watched)).toEqual(["ADDED a", "ADDED b"]);
  const heartbeat = { eventType: EventType.HEARTBEAT, resourceVersion: newest, json: Buffer.alloc(0) };
  expect(watched.messages[2]).toMatchObject(heartbeat);
  const later = await put("c");
  expect(eventsOf(watched).at(-1)).toBe(`ADDED c ${later}`);
});

it("reports changes as seen through the selector, and resumes after any of them", async () => {
  const watched = await watch({ resourceVersion: await put("a", {}) });
  const expected = [`ADDED a ${await put("a")}`, `MODIFIED a ${await put("a", { watched: "2" })}`];
  expected.push(`DELETED a ${await put("a", {})}`, `ADDED b ${await put("b")}`);
  await fixture.pipeline.delete(ADMIN, at("b"), {});
  await pass(100);
  expected.push(`DELETED b ${fixture.cache.revision}`);
  expect(eventsOf(watched)).toEqual(expected);
  for (const [i, event] of expected.entries()) {
    expect(eventsOf(await watch({ resourceVersion: event.split(" ")[2]! }))).toEqual(expected.slice(i + 1));
  }
});

it("selects by namespace and fields", async () => {
  for (const name of ["a", "b"]) await put(name);
  expect(eventsOf(await watch({ namespace: "default", fieldSelector: "metadata.name=b" }))).toEqual(["ADDED b"]);
  expect(eventsOf(await watch({ namespace: "kube-system" }))).toEqual([]);
});

it("sends the newest version at once and within every 2 s, although no object matches", async () => {
  const watched = await watch({ resourceVersion: await put("first", {}) });
  expect(watched.messages).not.toEqual([]);
  for (const name of ["a", "b", "c"]) {
    const resourceVersion = await put(name, {});
    await pass(1900);
    expect(watched.messages.at(-1)).toMatchObject({ eventType: EventType.HEARTBEAT, resourceVersion });
  }
});

it("ends as unavailable, and sends no more heartbeats, once the server has lost the majority", async () => {
  const resourceVersion = await put("a");
  const watched = await watch();
  hasMajority = false;
  await pass(6000);
  expect(watched.end).toBe("ServiceUnavailable");
  expect(await watch({ resourceVersion })).toEqual({ messages: [], end: "ServiceUnavailable" });
});

it.each([
  ["stops", () => readiness.beginShutdown()],
  ["ends its watches", () => fixture.pipeline.endWatches()],
])("ends as unavailable if the server %s", async (_, act) => {
  const watched = await watch();
  act();
  await pass(2000);
  expect(watched.end).toBe("ServiceUnavailable");
});

it("fails with Expired, and sends no event for it, if the history is lost", async () => {
  expect(await watch({ resourceVersion: "999999" })).toEqual({ messages: [], end: "Expired" });
  const watched = await watch();
  await fixture.cache.start();
  await pass(100);
  expect([eventsOf(watched), watched.end]).toEqual([[], "Expired"]);
});

it("costs one store request per second for all watches, and none after their end", async () => {
  const probesIn20s = async (): Promise<number> => {
    probes = 0;
    await pass(20_000);
    return probes;
  };
  const idle = await probesIn20s();
  for (let i = 0; i < 10; i++) await watch();
  expect(await probesIn20s()).toBeLessThanOrEqual(21);
  stop.abort();
  expect(await probesIn20s()).toBe(idle);
});
