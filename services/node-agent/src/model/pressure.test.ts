import { evictionThresholds } from "@trireme/contracts";
import { describe, expect, it } from "vitest";
import { type Pressure, type Signals, afterShortages, pressureChanges, shortagesOf } from "./pressure.ts";

const MI = 1024 ** 2;
const GI = 1024 ** 3;

describe("shortagesOf", () => {
  it.each<[string, Signals, string[]]>([
    ["memory.available<100Mi", { "memory.available": { available: 100 * MI, capacity: GI } }, []],
    ["memory.available<100Mi", { "memory.available": { available: 99 * MI, capacity: GI } }, ["memory.available"]],
    ["memory.available<10%", { "memory.available": { available: 99 * MI, capacity: GI } }, ["memory.available"]],
    ["nodefs.available<10%", { "nodefs.available": { available: GI, capacity: 20 * GI } }, ["nodefs.available"]],
    ["nodefs.available<10%", { "nodefs.available": { available: 6 * GI, capacity: 900 * GI } }, []],
    ["nodefs.available<10Gi", { "nodefs.available": { available: 6 * GI, capacity: 900 * GI } }, ["nodefs.available"]],
    ["pid.available<5%", {}, []],
    ["", { "memory.available": { available: 0, capacity: GI } }, []],
  ])("with %s of %j is %j", (thresholds, signals, expected) => {
    expect(shortagesOf(evictionThresholds(thresholds), signals).map(({ signal }) => signal)).toEqual(expected);
  });
});

describe("the conditions of a node", () => {
  it("last for the transition period after the last shortage", () => {
    const short = [{ signal: "nodefs.inodesFree", available: 0, threshold: 1 }] as const;
    const first = afterShortages({}, short, 300, 1000);
    expect(first).toEqual({ DiskPressure: 1000 });
    expect(afterShortages(first, [], 300, 1300)).toEqual(first);
    expect(afterShortages(first, short, 300, 1300)).toEqual({ DiskPressure: 1300 });
    const ended = afterShortages(first, [], 300, 1301);
    expect(ended).toEqual({});
    expect(afterShortages(ended, [], 10_000, 1302)).toEqual({});
  });

  it("are reported as events when they change", () => {
    const before = new Set(["MemoryPressure", "PIDPressure"]);
    const after = new Set(["PIDPressure", "DiskPressure"]);
    expect(pressureChanges(before as Set<Pressure>, after as Set<Pressure>)).toEqual([
      "NodeHasDiskPressure",
      "NodeHasSufficientMemory",
    ]);
  });
});
