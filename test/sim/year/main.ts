// ./tri test sim-year: simulates 400 days of a cluster whose operator only reacts to alerts. See DESIGN.md.
import { registerHooks } from "node:module";
import { runCommand } from "../control/command.ts";
import { BUGS } from "./bugs.ts";

const simulation = {
  suite: "sim-year",
  main: import.meta.filename,
  bugs: BUGS,
  profileOf: () => "year",
  counted: [
    "releases",
    "releases refused",
    "backups",
    "backups failed",
    "snapshots pruned",
    "verifications",
    "verifications inconclusive",
    "damage found",
    "restores",
    "spare images deleted",
    "staging copies deleted",
    "credentials renewed",
    "days with an expired credential",
    "alerts",
  ],
  seeds: 20,
  ciSeeds: 4,
};

// A real system call would not complete in virtual time.
registerHooks({
  resolve(specifier, context, nextResolve) {
    const isModelled = specifier === "node:fs/promises" && context.parentURL?.endsWith("/runtime/disk-owner.ts");
    return nextResolve(isModelled ? new URL("./stat.ts", import.meta.url).href : specifier, context);
  },
});
await runCommand(simulation, async () => (await import("./run.ts")).playSeed);
