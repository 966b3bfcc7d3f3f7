import { spawn } from "node:child_process";
import { flag, parseConfigOrExit } from "@trireme/config";
import { processIdOf, writePidFile } from "@trireme/machine";
import { Supervisor, readSpec } from "./supervisor.ts";

/** Runs the supervisor of one host, or the keeper of a local cluster, which restarts the hosts' supervisors. */
const config = parseConfigOrExit("supervisor", {
  spec: flag.string({ help: "The JSON file that lists the processes to keep running.", placeholder: "FILE" }),
  pidFile: flag.string({
    help: "File to write the supervisor's own pid to.",
    placeholder: "FILE",
    optional: true,
  }),
  postStart: flag.string({
    help: "Command to run once the processes are started, as a JSON array. If it fails, the supervisor exits with its code.",
    optional: true,
  }),
});

const first = readSpec(config.spec);
const supervisor = new Supervisor((message, keys) => {
  const line = { time: new Date().toISOString(), component: "supervisor", name: first.name, msg: message, ...keys };
  process.stdout.write(`${JSON.stringify(line)}\n`);
});
process.on("SIGHUP", () => supervisor.apply(readSpec(config.spec)));
for (const signal of ["SIGTERM", "SIGINT"] as const) {
  process.on(signal, () => {
    supervisor.stop();
    process.exit(0);
  });
}
supervisor.apply(first);
// A caller that waits for this file can rely on every child having been started.
const self = processIdOf(process.pid);
if (config.pidFile !== undefined && self !== undefined) writePidFile(config.pidFile, self);
if (config.postStart !== undefined) {
  const [program = "", ...argv] = JSON.parse(config.postStart) as string[];
  const command = spawn(program, argv, { stdio: "inherit" });
  command.on("exit", (code) => code !== 0 && process.exit(code ?? 1));
  process.on("exit", () => command.kill());
}
