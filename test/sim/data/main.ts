// ./tri test sim-data: simulates the volumes of several projects in virtual time. See DESIGN.md.
import { runCommand } from "../control/command.ts";
import { BUGS } from "./bugs.ts";
import { simulateModules } from "./hooks.ts";
import { COUNTED, FAULTS, OPERATIONS, faultOf, operationOf } from "./matrix.ts";

const simulation = {
  suite: "sim-data",
  main: import.meta.filename,
  bugs: BUGS,
  profileOf: (seed: number) => `${operationOf(seed)}, ${faultOf(seed)}`,
  counted: COUNTED,
  seeds: OPERATIONS.length * FAULTS.length,
  ciSeeds: 3,
};

simulateModules();
await runCommand(simulation, async () => (await import("./run.ts")).playSeed);
