import { expect, it } from "vitest";
import { ManualClock } from "@trireme/base";
import { MAX_PAYLOAD_BYTES } from "./bus.ts";
import {
  SAMPLE_TTL_MS,
  UsageCache,
  type Sample,
  type Traffic,
  createMemoryHub,
  encodeSample,
  sampleCodec,
  sampleSubject,
} from "./index.ts";

function sampleOf(node: string, cpuMillis: number): Sample {
  const usage = { cpuMillis, memoryBytes: 1024 };
  const pods = { "ns/a": { ...usage, windowMs: 2000, containers: { main: usage } } };
  return { v: 1, node, atMs: 5000, windowMs: 2000, ...usage, pods };
}

it("returns the latest sample of each node until it expires", () => {
  const clock = new ManualClock(0);
  const cache = new UsageCache(clock);
  cache.set(sampleOf("n1", 1));
  cache.set(sampleOf("n1", 2));
  expect(cache.node("n1")?.cpuMillis).toBe(2);
  expect(cache.pod("n1", "ns", "a")).toMatchObject({ cpuMillis: 2, atMs: 5000 });
  expect(cache.pod("n1", "ns", "b")).toBeUndefined();
  expect(cache.pod("n2", "ns", "a")).toBeUndefined();
  clock.advance(SAMPLE_TTL_MS + 1);
  expect(cache.node("n1")).toBeUndefined();
});

it("accepts samples of a node only from that node", async () => {
  const bus = createMemoryHub().connect();
  const cache = new UsageCache(new ManualClock(0));
  const stop = cache.subscribe(bus);
  bus.publish(sampleSubject("n1"), sampleCodec.encode(sampleOf("n2", 1)));
  bus.publish(sampleSubject("n1"), new Uint8Array([1, 2, 3]));
  bus.publish(sampleSubject("n3"), sampleCodec.encode(sampleOf("n3", 3)));
  await bus.flush();
  expect(cache.node("n2")).toBeUndefined();
  expect(cache.node("n1")).toBeUndefined();
  expect(cache.node("n3")?.cpuMillis).toBe(3);
  stop();
  await bus.close();
});

const ONE: Traffic = { windowMs: 30_000, requests: 30, errors: 3, latencyMs: 10 };
const MEANS = { latest: 3, recent: 2, long: 0.5 };
const DEMAND = { arrivals: MEANS, answers: { latest: 0, recent: 0, long: 0 }, open: MEANS };
const RECENT = { requests: 6, errors: 1, failingPaths: ["/a"] };
const withTraffic = (node: string, traffic: Record<string, Traffic>): Sample => ({
  ...sampleOf(node, 1),
  traffic,
  demand: Object.fromEntries(Object.keys(traffic).map((key) => [key, DEMAND])),
});
const services = (namespace: string, length: number): Record<string, Traffic> =>
  Object.fromEntries(
    Array.from({ length }, (_, n) => [`${namespace}/${`s${n}`.padEnd(63, "x")}`, { ...ONE, requests: 100 + n }]),
  );

it("sums the traffic of the nodes' latest samples", () => {
  const clock = new ManualClock(0);
  const cache = new UsageCache(clock);
  cache.set(withTraffic("n1", { "ns/web": ONE, "ns/old": ONE }));
  cache.set(withTraffic("n1", { "ns/web": ONE }));
  clock.advance(SAMPLE_TTL_MS);
  cache.set(withTraffic("n2", { "ns/web": { windowMs: 10_000, requests: 90, errors: 0, latencyMs: 50 } }));
  // 1 and 9 requests per second.
  expect(cache.traffic("ns", "web")).toEqual({ windowMs: 12_000, requests: 120, errors: 3, latencyMs: 40 });
  expect(cache.traffic("ns", "old")).toBeUndefined();
  clock.advance(1);
  expect(cache.traffic("ns", "web")?.requests).toBe(90);
  cache.set(sampleOf("n3", 1));
  expect(["n1", "n2", "n3"].map((node) => cache.hasTrafficOf(node, "ns"))).toEqual([false, true, false]);
});

it("sums the demand of a Service that answers nobody, and reports that of an agent of 0.5.0 as incomplete", () => {
  const clock = new ManualClock(0);
  const cache = new UsageCache(clock);
  for (const node of ["expired", "n1", "n2"]) {
    clock.advance(SAMPLE_TTL_MS - 1000);
    cache.set({ ...sampleOf(node, 1), traffic: {}, demand: { "ns/web": DEMAND } });
  }
  const twice = { latest: 6, recent: 4, long: 1 };
  expect(cache.demand("ns", "web")).toEqual({ ...DEMAND, arrivals: twice, open: twice });
  expect([cache.traffic("ns", "web"), cache.recentTraffic("ns", "web")]).toEqual([undefined, undefined]);
  cache.set({ ...sampleOf("n2", 1), traffic: { "ns/web": ONE } });
  expect(cache.demand("ns", "web")).toEqual(DEMAND);
  expect(["n1", "n2"].map((node) => cache.hasTrafficOf(node, "ns"))).toEqual([true, false]);
});

it("sums the recent traffic of the samples of the last 6 s", () => {
  const clock = new ManualClock(0);
  const cache = new UsageCache(clock);
  for (const node of ["n1", "n2", "n3"]) {
    clock.advance(3000);
    cache.set(withTraffic(node, { "ns/web": { ...ONE, recent: RECENT } }));
  }
  expect(cache.recentTraffic("ns", "web")).toEqual({ requests: 12, errors: 2, failingPaths: ["/a"] });
});

it("reads only the samples that have a Service, of 1,000 nodes", () => {
  const cache = new UsageCache(new ManualClock(0));
  let reads = 0;
  for (let n = 0; n < 1000; n++) {
    const traffic = { [`ns/s${n % 100}`]: ONE };
    cache.set(
      Object.defineProperty(sampleOf(`n${n}`, 1), "traffic", {
        get: () => {
          reads++;
          return traffic;
        },
      }),
    );
  }
  reads = 0;
  const found = Array.from({ length: 5000 }, (_, n) => cache.traffic("ns", `s${n}`)?.requests ?? []).flat();
  expect([found, reads]).toEqual([Array.from({ length: 100 }, () => 300), 1000]);
});

it.each<object>([
  { traffic: JSON.parse(`{"__proto__": ${JSON.stringify(ONE)}}`) },
  { traffic: { [`ns/${"x".repeat(64)}`]: ONE } },
  { traffic: services("ns", 1001) },
  { traffic: null },
  { traffic: { "ns/web": null } },
  ...[{ errors: 31 }, { errors: -1 }, { requests: 2 ** 52 }, { requests: 0, errors: 0 }, { windowMs: 0 }]
    .concat([NaN, Infinity, -1, "1"].map((latencyMs) => ({ latencyMs })) as [])
    .map((change) => ({ traffic: { "ns/web": { ...ONE, ...change } } })),
  { traffic: { "ns/web": { ...ONE, recent: { ...RECENT, errors: 7 } } } },
  { traffic: { "ns/web": { ...ONE, recent: { ...RECENT, failingPaths: ["/ run this"] } } } },
  { traffic: { "ns/web": { ...ONE, p95Ms: -1 } } },
  { demand: { web: DEMAND } },
  { demand: { "ns/web": { arrivals: MEANS } } },
  ...[NaN, Infinity, -1, "1"].map((long) => ({ demand: { "ns/web": { ...DEMAND, open: { ...MEANS, long } } } })),
  { trafficLimit: "1" },
  { disk: { usedBytes: 2, capacityBytes: 1 } },
  { disk: { usedBytes: -1, capacityBytes: 1 } },
])("rejects the malformed sample %#", (change) => {
  expect(() => sampleCodec.decode(sampleCodec.encode({ ...sampleOf("n1", 1), ...change }))).toThrow(
    /traffic|demand|disk/,
  );
});

it.each([0, 200_000])("truncates the traffic of the largest namespace, beside %i bytes of pods", (bytes) => {
  const large = services("large", 3000);
  const sample = withTraffic("n1", { ...large, "small/a": ONE, "small/b": ONE });
  const encoded = encodeSample({ ...sample, pods: { ["x".repeat(bytes)]: sample.pods["ns/a"]! } });
  expect(encoded.length).toBeLessThanOrEqual(MAX_PAYLOAD_BYTES);
  const cache = new UsageCache(new ManualClock(0));
  cache.set(sampleCodec.decode(encoded));
  expect(Object.keys(cache.node("n1")!.traffic!)).toEqual(
    expect.arrayContaining(["small/a", "small/b", Object.keys(large).at(-1)]),
  );
  expect(Object.keys(cache.node("n1")!.demand!)).toEqual(Object.keys(cache.node("n1")!.traffic!));
  expect(["large", "small", "idle"].map((name) => cache.hasTrafficOf("n1", name))).toEqual([false, true, true]);
});

it("accepts only a bounded backlog", () => {
  const decode = (backlog: unknown) => () => {
    const pod = { cpuMillis: 0, memoryBytes: 0, windowMs: 1, containers: {}, backlog };
    sampleCodec.decode(sampleCodec.encode({ ...sampleOf("n1", 1), pods: { "shop/worker": pod as never } }));
  };
  for (const valid of [{ jobs: 0 }, { jobs: 1e9 }, { error: "exited with code 1" }])
    expect(decode(valid)).not.toThrow();
  const counts = [{ jobs: -1 }, { jobs: 0.5 }, { jobs: 1e9 + 1 }, { jobs: "1", error: "a" }];
  for (const invalid of [...counts, 1, {}, { error: "a".repeat(101) }, { error: "\u001b[2J" }])
    expect(decode(invalid)).toThrow("backlog");
});
