import { expect, it } from "vitest";
import { allocatableOf } from "./allocatable.ts";

const MIB = 1024 ** 2;

it.each([
  ["a small server", 1, 960, true, 750, 480],
  ["a small node", 1, 960, false, 900, 601],
  ["a server", 2, 4000, true, 1750, 3200],
  ["a large node", 64, 256_000, false, 63_900, 253_632],
])("reserves CPU and memory on %s", (_, cpus, mib, withServer, cpuMilli, leftMib) => {
  const capacity = { cpuMilli: cpus * 1000, memoryBytes: mib * MIB };
  const left = allocatableOf(capacity, withServer);
  expect([left.cpuMilli, Math.floor(left.memoryBytes / MIB)]).toEqual([cpuMilli, leftMib]);
});
