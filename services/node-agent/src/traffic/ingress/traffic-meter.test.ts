import { type Sample, encodeSample, sampleCodec } from "@trireme/bus";
import { expect, it } from "vitest";
import { type Reading, parseVariables } from "./counters.ts";
import { TrafficMeter } from "./traffic-meter.ts";

const reading = (worker: number, requests: number, errors = 0, micros = 0): Reading => ({
  worker,
  counts: new Map([["n/web", { requests, errors, micros }]]),
});

function meterOf(...readings: Reading[]): TrafficMeter {
  const meter = new TrafficMeter();
  readings.forEach((one, index) => meter.add(one, index * 2000));
  return meter;
}

it("reports the last 30 s, and the last 6 s", () => {
  const meter = meterOf(...Array.from({ length: 51 }, (_, n) => reading(1, 10 * n, n, 25_000 * n)));
  const recent = { requests: 30, errors: 3, failingPaths: [] };
  expect(meter.window(102_000)).toEqual({
    "n/web": { windowMs: 30_000, requests: 150, errors: 15, latencyMs: 2.5, recent },
  });
  expect(meter.totals.get("n/web")).toEqual({ requests: 500, errors: 50, micros: 1_250_000 });
});

it("needs the log only within 30 s after an error or a slow response", () => {
  const after = (...readings: Reading[]): boolean => meterOf(reading(1, 0), ...readings).mayHaveLogged;
  expect([reading(1, 9), reading(1, 9, 1), reading(1, 9, 0, 2e6)].map((one) => after(one))).toEqual([
    false,
    true,
    true,
  ]);
  expect(after(...Array.from({ length: 16 }, () => reading(1, 9, 1)))).toBe(false);
});

it("takes no step back, and ignores a worker that has been replaced", () => {
  const meter = meterOf(reading(1, 900), reading(1, 899), reading(2, 3), reading(1, 905), reading(2, 4));
  expect(meter.totals.get("n/web")?.requests).toBe(4);
});

it("drops the counts of a Service that no Ingress names", () => {
  const meter = meterOf(reading(1, 0), reading(1, 5), { ...reading(2, 0), counts: new Map() });
  expect([meter.totals.size, meter.window(4000)]).toEqual([0, {}]);
});

it.each(["9".repeat(18), "9".repeat(400), "-5", "NaN", "1e9"])("makes a valid sample of the counter %s", (text) => {
  const value = parseVariables(`proc.a: type=sint value=<${text}>\n`).get("proc.a") ?? 0;
  for (const requests of [1, value]) {
    const traffic = meterOf(reading(1, 0), reading(2, requests, value, value)).window(2000)!;
    const sample: Sample = { v: 1, node: "n", atMs: 0, windowMs: 0, cpuMillis: 0, memoryBytes: 0, pods: {}, traffic };
    expect(sampleCodec.decode(encodeSample(sample))).toEqual(sample);
  }
});
