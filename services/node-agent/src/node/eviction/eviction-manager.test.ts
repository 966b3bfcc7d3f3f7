import type { Pod } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import { clusterSettings } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { describe, expect, it } from "vitest";
import { EvictionManager } from "./eviction-manager.ts";
import type { Signals } from "../../model/pressure.ts";

const MI = 1024 ** 2;

/** Sets up an eviction manager for a node with the given eviction signals and running pods. */
function nodeWith(signals: { current: Signals }, names: readonly string[], afterFreeing?: Signals) {
  const clock = new ManualClock();
  const evicted: string[] = [];
  const pods = names.map((name): Pod => ({ metadata: { name }, spec: { containers: [] } }));
  const evictions = new EvictionManager({
    settings: { current: clusterSettings({ "nodes.eviction-pressure-transition-seconds": "60" }) },
    readSignals: async () => signals.current,
    usage: { measure: async (_, all) => all.map((pod) => ({ pod, used: MI, containers: new Map() })) },
    pods: () => pods.filter(({ metadata }) => !evicted.includes(metadata.name)),
    node: () => undefined,
    end: ({ metadata }) => evicted.push(metadata.name),
    freeDisk: async () => {
      signals.current = afterFreeing ?? signals.current;
    },
    events: { normal: () => undefined, warning: () => undefined },
    metrics: { podEvicted: () => undefined },
    clock,
    log: silentLogger,
  });
  return { clock, evicted, evictions };
}

describe("EvictionManager", () => {
  it("evicts one pod every 10 s until the shortage ends, and then reports the condition for a while", async () => {
    const signals: { current: Signals } = { current: { "memory.available": { available: MI, capacity: 1000 * MI } } };
    const { clock, evicted, evictions } = nodeWith(signals, ["a", "b", "c"]);
    await evictions.check();
    await evictions.check();
    expect(evicted).toEqual(["a"]);
    clock.advance(10_000);
    await evictions.check();
    expect(evicted).toEqual(["a", "b"]);
    signals.current = { "memory.available": { available: 500 * MI, capacity: 1000 * MI } };
    clock.advance(10_000);
    await evictions.check();
    expect([evicted, [...evictions.pressures]]).toEqual([["a", "b"], ["MemoryPressure"]]);
    clock.advance(60_000);
    await evictions.check();
    expect([...evictions.pressures]).toEqual([]);
  });

  it("frees the disk before it evicts a pod for inodes", async () => {
    const signals: { current: Signals } = { current: { "nodefs.inodesFree": { available: 1, capacity: 1000 } } };
    const { evicted, evictions } = nodeWith(signals, ["a"], {});
    await evictions.check();
    expect(evicted).toEqual([]);
  });

  it("evicts nothing for a disk that others have filled, but still for another shortage", async () => {
    const inodes = (available: number): Signals => ({ "nodefs.inodesFree": { available, capacity: 10_000 * MI } });
    const signals = { current: inodes(400 * MI) };
    const { clock, evicted, evictions } = nodeWith(signals, ["a", "b"]);
    await evictions.check();
    expect([evicted, evictions.isDiskFull]).toEqual([[], false]);
    signals.current = { ...inodes(50 * MI), "pid.available": { available: 1, capacity: 1000 } };
    clock.advance(10_000);
    await evictions.check();
    expect([evicted, evictions.isDiskFull]).toEqual([["a"], true]);
  });

  it("frees the disk before it evicts a pod for space", async () => {
    const signals: { current: Signals } = { current: { "nodefs.available": { available: MI, capacity: 1000 * MI } } };
    const { evicted, evictions } = nodeWith(signals, ["a"], {});
    await evictions.check();
    expect([evicted, [...evictions.pressures]]).toEqual([[], ["DiskPressure"]]);
  });
});
