import { expect, it, vi } from "vitest";
import { isCpuStarved } from "./cpu.ts";

const machine = vi.hoisted(() => ({ load: 0, pressure: "" }));
vi.mock("node:os", () => ({ cpus: () => [{}, {}], loadavg: () => [machine.load] }));
vi.mock("node:fs", () => ({ readFileSync: () => machine.pressure }));

it.each([
  ["is starved by many runnable tasks", 55, 99, true],
  ["is not starved by a build", 8, 95, false],
  ["is not starved by tasks that wait for a disk", 55, 3, false],
])("a machine with two cores %s", (_, load, percent, isStarved) => {
  machine.load = load;
  machine.pressure = `some avg10=50.00 avg60=${percent}.00 avg300=50.00 total=1\nfull avg10=0.00 avg60=0.00\n`;
  expect(isCpuStarved()).toBe(isStarved);
});
