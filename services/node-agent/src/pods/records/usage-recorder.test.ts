import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { deserialize, serialize } from "node:v8";
import { HOSTNAME_LABEL, type Pod } from "@trireme/api";
import type { Clock } from "@trireme/base";
import type { Sample, Traffic } from "@trireme/bus";
import { USED_BYTES } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { afterAll, expect, it } from "vitest";
import { UsageRecorder } from "./usage-recorder.ts";

const START = 6_000_000 * 300_000;
const dir = mkdtempSync(join(tmpdir(), "trireme-usage-"));
afterAll(() => rmSync(dir, { recursive: true }));

async function open(file: string, sources = {}): Promise<UsageRecorder> {
  const get = (namespace: string, name: string) => ({ metadata: { namespace, name, uid: name } }) as Pod;
  const clock = { now: () => START, after: () => () => undefined } as unknown as Clock;
  const informers = { pods: { get }, services: { get: get as never }, volumes: { list: () => [] }, ...sources };
  const recorder = new UsageRecorder({ ...informers, file: join(dir, file), node: "n1", clock, log: silentLogger });
  await recorder.start();
  return recorder;
}

function add(recorder: UsageRecorder, seconds: number, value: number, pod = "shop/web"): void {
  const usage = { cpuMillis: value, memoryBytes: value, windowMs: 1 };
  recorder.add({
    v: 1,
    node: "n1",
    atMs: START + seconds * 1000,
    ...usage,
    pods: { [pod]: { ...usage, containers: {} } },
  });
}

const query = (stepMs: number, steps: number, start = START) => ({ limit: 2000, grid: { start, stepMs, steps } });

it("keeps the mean of CPU and the peak of memory at each resolution, across a restart", async () => {
  const first = await open("restart");
  add(first, 0, 10);
  add(first, 2, 30);
  await first.stop();
  const recorder = await open("restart");
  add(recorder, 31, 50);
  const fine = { cpuMillicores: [20, null, 50, null], memoryBytes: [30, null, 50, null] };
  expect(recorder.query(query(15_000, 4)).series).toEqual([{ namespace: "shop", name: "web", ...fine }]);
  expect(recorder.query({ ...query(300_000, 1), node: "*" }).series).toEqual([
    { name: "n1", cpuMillicores: [30], memoryBytes: [50] },
  ]);
  expect(recorder.query({ ...query(15_000, 4), namespace: "other" }).series).toEqual([]);
  // One turn of the ring later, the old values must not appear as new ones.
  add(recorder, 15 * 259, 7);
  expect(recorder.query(query(15_000, 4, START + 15_000 * 256)).series[0]?.memoryBytes).toEqual([null, null, null, 7]);
});

it("drops the oldest pods of the namespace that has the most", async () => {
  const recorder = await open("bound");
  add(recorder, 0, 1);
  for (let n = 0; n < 1010; n++) add(recorder, 1 + n / 1000, 1, `noisy/job-${n}`);
  const names = recorder.query(query(15_000, 1)).series.map(({ name }) => name);
  expect([names.length, names.includes("web"), names.includes("job-0")]).toEqual([1000, true, false]);
});

const TRAFFIC = { windowMs: 30_000, requests: 3, errors: 1, latencyMs: 20, p95Ms: 40 };
const NO_MEANS = { latest: 0, recent: 0, long: 0 };
const DEMAND = { arrivals: { ...NO_MEANS, recent: 70 }, answers: NO_MEANS, open: NO_MEANS };

function addTraffic(
  recorder: UsageRecorder,
  seconds: number,
  traffic?: Record<string, Traffic>,
  demand: Sample["demand"] = {},
): void {
  const usage = { cpuMillis: 0, memoryBytes: 0, windowMs: 1, pods: {} };
  recorder.add({ v: 1, node: "n1", atMs: START + seconds * 1000, ...usage, ...(traffic && { traffic, demand }) });
}

it("keeps the rates of a Service, with zero for no requests and a gap for unknown ones", async () => {
  const recorder = await open("traffic");
  addTraffic(recorder, 0, { "shop/web": TRAFFIC });
  addTraffic(recorder, 2, { "shop/web": { ...TRAFFIC, requests: 9, errors: 2, latencyMs: 100, p95Ms: 200 } });
  addTraffic(recorder, 15, {}, { "shop/web": DEMAND });
  addTraffic(recorder, 30);
  const values = {
    arrivalsPerSecond: [0, 70, null],
    p95Ms: [160, null, null],
    requestsPerSecond: [0.2, 0, null],
    errorsPerSecond: [0.05, 0, null],
    latencyMs: [80, null, null],
  };
  expect(recorder.queryTraffic(query(15_000, 3)).series).toEqual([{ namespace: "shop", name: "web", ...values }]);
  expect(recorder.queryTraffic({ ...query(15_000, 3), namespace: "other" }).series).toEqual([]);
});

it("continues the series of 0.5.0, which lack the arrivals and the percentile", async () => {
  const first = await open("upgrade");
  addTraffic(first, 0, { "shop/web": TRAFFIC });
  await first.stop();
  const saved = deserialize(readFileSync(join(dir, "upgrade")));
  for (const ring of saved.services.get("web").rings) {
    delete ring.arrivals;
    delete ring.p95Ms;
  }
  writeFileSync(join(dir, "upgrade"), serialize(saved));
  const recorder = await open("upgrade");
  addTraffic(recorder, 15, { "shop/web": TRAFFIC }, { "shop/web": DEMAND });
  expect(recorder.queryTraffic(query(15_000, 2)).series).toMatchObject([
    { arrivalsPerSecond: [null, 70], requestsPerSecond: [0.1, 0.1], latencyMs: [20, 20], p95Ms: [null, 40] },
  ]);
});

it("hides the Services and claims of an earlier namespace with the same name", async () => {
  const service = { uid: "old", creationTimestamp: new Date(START).toISOString() };
  const volumeOf = (uid: string, usedBytes: number, phase = "Bound", node = "n1") => ({
    metadata: { labels: { [HOSTNAME_LABEL]: node }, annotations: { [USED_BYTES]: String(usedBytes) } },
    spec: { claimRef: { namespace: "shop", name: "data", uid } },
    status: { phase },
  });
  let volumes = [volumeOf("old", 1)];
  const sources = { services: { get: () => ({ metadata: service }) }, volumes: { list: () => volumes } };
  const recorder = await open("later", sources);
  addTraffic(recorder, 0, { "shop/web": TRAFFIC });
  Object.assign(service, { uid: "new", creationTimestamp: new Date(START + 10_000).toISOString() });
  volumes = [volumeOf("new", 2), volumeOf("older", 3, "Released"), volumeOf("far", 4, "Bound", "n2")];
  addTraffic(recorder, 15, { "shop/web": TRAFFIC });
  const own = { ...query(15_000, 2), createdSince: START + 5000 };
  expect(recorder.queryTraffic(own).series).toMatchObject([{ requestsPerSecond: [null, 0.1] }]);
  expect(recorder.queryVolumes(own).series).toMatchObject([{ name: "data", usedBytes: [null, 2] }]);
  expect(recorder.queryTraffic(query(15_000, 2)).series[1]?.requestsPerSecond).toEqual([0.1, null]);
});

it("keeps the usage of a removed pod for a week", async () => {
  const daySeconds = 86_400;
  const first = await open("week");
  add(first, -8 * daySeconds, 1, "shop/expired");
  add(first, -7 * daySeconds, 2, "shop/removed");
  add(first, 0, 3);
  await first.stop();
  const recorder = await open("week");
  const daysAgo = (days: number) => query(1_800_000, 1, START - days * daySeconds * 1000);
  expect(recorder.query({ ...daysAgo(7), pod: "removed" }).series).toMatchObject([{ memoryBytes: [2] }]);
  expect(recorder.query({ ...daysAgo(7), node: "*" }).series).toMatchObject([{ memoryBytes: [2] }]);
  expect(recorder.query({ ...daysAgo(8), pod: "expired" }).series).toEqual([]);
});
