// ./tri test sim-control: simulates the control plane in virtual time. See DESIGN.md.
import { BUGS } from "./bugs.ts";
import { runCommand } from "./command.ts";
import { COUNTED, profileOf } from "./profiles.ts";

const simulation = {
  suite: "sim-control",
  main: import.meta.filename,
  bugs: BUGS,
  profileOf,
  counted: COUNTED,
  seeds: 200,
  ciSeeds: 50,
};

await runCommand(simulation, async () => (await import("./run-seed.ts")).playSeed);
