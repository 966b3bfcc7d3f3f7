import { type Sample, encodeSample, sampleCodec } from "@trireme/bus";
import { expect, it } from "vitest";
import { type Counters, type Reading, parseVariables } from "./counters.ts";
import { TrafficMeter } from "./traffic-meter.ts";

interface Figures extends Partial<Counters> {
  readonly open?: number;
  readonly abandoned?: readonly number[];
}

const reading = (worker: number, { abandoned = [], open = 0, ...counters }: Figures = {}): Reading => ({
  worker,
  counters: new Map([["n/web", { arrivals: 0, requests: 0, errors: 0, micros: 0, waits: [], ...counters }]]),
  open: new Map([["n/web", open]]),
  abandoned: new Map([["n/web", abandoned]]),
});

/** Adds a reading every 2 s. Of several workers, the first is the current one. */
function meterOf(...readings: (Reading | Reading[])[]): TrafficMeter {
  const meter = new TrafficMeter();
  for (const [index, workers] of readings.entries()) {
    const [current, ...old] = [workers].flat();
    meter.add(current!, old, index * 2000);
  }
  return meter;
}

const demandOf = (meter: TrafficMeter, nowMs = 0) => meter.load(nowMs).demand?.["n/web"];
const always = (value: number) => ({ latest: value, recent: value, long: value });

it("reports the last 30 s, and the last 6 s", () => {
  const figures = (n: number) => ({ arrivals: 12 * n, requests: 10 * n, errors: n, micros: 25_000 * n, waits: [2500] });
  const meter = meterOf(...Array.from({ length: 51 }, (_, n) => reading(1, figures(n))));
  const recent = { requests: 30, errors: 3, failingPaths: [] };
  expect(meter.load(100_000)).toEqual({
    traffic: { "n/web": { windowMs: 30_000, requests: 150, errors: 15, latencyMs: 2.5, p95Ms: 2.5, recent } },
    demand: { "n/web": { arrivals: always(6), answers: always(4.5), open: always(0.013) } },
    recentTraffic: { "n/web": { windowMs: 6000, requests: 30, errors: 3, latencyMs: 2.5, p95Ms: 2.5 } },
  });
  expect(meter.totals.get("n/web")).toEqual({ arrivals: 600, requests: 500, errors: 50, micros: 1_250_000, open: 0 });
});

it("shows a step of arrivals in full after one reading", () => {
  const meter = meterOf(...Array.from({ length: 20 }, () => reading(1)), reading(1, { arrivals: 120 }));
  expect(demandOf(meter)?.arrivals).toEqual({ latest: 60, recent: 20, long: 4 });
});

it("has no spike after a short or a late reading, and no rate before it has read for a second", () => {
  const meter = new TrafficMeter();
  const rates = [0, 10, 2000, 2010, 9000, 9100].map((atMs) => {
    meter.add(reading(1, { arrivals: Math.ceil(atMs / 100) }), [], atMs);
    return demandOf(meter, atMs)?.arrivals.latest.toFixed(0);
  });
  expect(rates).toEqual([undefined, undefined, "10", "10", "10", "10"]);
});

it("measures short requests by their waits and long ones by their number, and ignores a burst at a reading", () => {
  const openAfter = (first: Figures, second: Figures) =>
    demandOf(meterOf(reading(1, first), reading(1, second)))?.open.latest;
  expect(openAfter({}, { requests: 100, waits: [50_000, 150_000] })).toBe(5);
  expect(openAfter({ open: 40 }, { open: 41 })).toBe(40);
  expect(openAfter({ open: 40 }, { open: 40, requests: 4, waits: [60e6] })).toBe(40);
  expect(openAfter({}, { arrivals: 50, open: 50 })).toBe(0);
});

it("weights the waits of a busy step, and omits those of earlier steps", () => {
  const p95After = (requests: number) =>
    meterOf(
      reading(1, { requests: 1, waits: [9e6] }),
      reading(1, { requests: 3, waits: [800_000, 700_000, 9e6] }),
      reading(1, { requests: 3 + requests, waits: [1000, 2000] }),
    ).load(4000).traffic?.["n/web"]?.p95Ms;
  expect([2, 30, 1000].map(p95After)).toEqual([800, 700, 2]);
});

it("counts an abandoned request as a failure, but not as evidence against a release", () => {
  const meter = meterOf(reading(1), reading(1, { requests: 2, errors: 1, abandoned: [3e6, 5e6] }));
  expect(meter.load(2000)).toMatchObject({
    traffic: { "n/web": { requests: 4, errors: 3, latencyMs: 2000, p95Ms: 5000, recent: { requests: 2, errors: 1 } } },
    demand: { "n/web": { answers: always(0.5) } },
  });
});

it("adds up the workers across a reload, and takes an old worker that it has not seen as a baseline", () => {
  const meter = meterOf(reading(2, { arrivals: 900, open: 9 }), [
    reading(3, { arrivals: 15, open: 2 }),
    reading(2, { arrivals: 905, open: 6 }),
    reading(1, { arrivals: 7000, open: 1 }),
  ]);
  expect(demandOf(meter)).toMatchObject({ arrivals: always(10), open: always(9) });
});

it("loses no arrival of an old worker that has missed a reading", () => {
  const meter = meterOf(reading(1, { arrivals: 5 }), reading(2), [reading(2), reading(1, { arrivals: 7 })]);
  expect(meter.totals.get("n/web")?.arrivals).toBe(2);
});

it("takes no step back, and ignores a worker that has been replaced", () => {
  const at = (worker: number, requests: number): Reading => reading(worker, { requests });
  const meter = meterOf(at(1, 900), at(1, 899), [at(2, 3), at(1, 899)], at(1, 905), at(2, 4));
  expect(meter.totals.get("n/web")?.requests).toBe(4);
});

it("drops the counts of a Service that no Ingress names", () => {
  const meter = meterOf(reading(1), reading(1, { requests: 5 }), { ...reading(2), counters: new Map() });
  expect([meter.totals.size, meter.load(4000)]).toEqual([0, { traffic: {}, demand: {}, recentTraffic: {} }]);
});

it("omits the truncated end of a list", () => {
  expect(parseVariables("proc.a: type=bin value=<120_45_7>\n").get("proc.a")).toEqual([120, 45]);
});

it.each(["9".repeat(18), "9".repeat(400), "-5", "NaN", "1e9"])("makes a valid sample of the counter %s", (text) => {
  const [value = 0] = parseVariables(`proc.a: type=sint value=<${text}>\n`).get("proc.a") ?? [];
  for (const requests of [1, value]) {
    const figures = { arrivals: value, requests, errors: value, micros: value, waits: [value] };
    const load = meterOf(reading(1), reading(2, figures)).load(2000);
    const sample: Sample = { v: 1, node: "n", atMs: 0, windowMs: 0, cpuMillis: 0, memoryBytes: 0, pods: {}, ...load };
    expect(sampleCodec.decode(encodeSample(sample))).toEqual(sample);
  }
});
