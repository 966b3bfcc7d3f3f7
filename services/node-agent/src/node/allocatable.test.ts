import { expect, it } from "vitest";
import { allocatableOf } from "./allocatable.ts";

const MIB = 1024 ** 2;

it.each([
  ["a small server", 1, 960, true, 750, 320],
  ["a small node", 1, 960, false, 900, 400],
  ["a server whose 60 pods cost the system 880 MiB", 1, 1960, true, 750, 910],
  ["a server", 2, 4000, true, 1750, 2560],
  ["a large node", 64, 256_000, false, 63_900, 253_632],
])("reserves CPU and memory on %s", (_, cpus, mib, withServer, cpuMilli, leftMib) => {
  const capacity = { cpuMilli: cpus * 1000, memoryBytes: mib * MIB };
  const left = allocatableOf(capacity, withServer);
  expect([left.cpuMilli, Math.floor(left.memoryBytes / MIB)]).toEqual([cpuMilli, leftMib]);
});
