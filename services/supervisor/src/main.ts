import type { ChildProcess } from "node:child_process";
import { dirname } from "node:path";
import { flag, parseConfigOrExit } from "@trireme/config";
import { SPEC_VERSION, type SupervisorSpec, processIdOf } from "@trireme/machine";
import { startProgram } from "@trireme/system";
import { syncFirewalls } from "./firewalls.ts";
import { serveJobs } from "./jobs.ts";
import { watchMachine } from "./machine-watch.ts";
import { type Log, Supervisor, readSpec } from "./supervisor.ts";

/** Runs the supervisor of one host, or the keeper of a local cluster, which restarts the hosts' supervisors. */
const config = parseConfigOrExit("supervisor", {
  spec: flag.string({ help: "The JSON file that lists the processes to keep running.", placeholder: "FILE" }),
  specVersion: flag.int({
    help: "Version of that file. An upgrade reads it from the command line.",
    default: SPEC_VERSION,
    min: 1,
    max: SPEC_VERSION,
  }),
  pidFile: flag.string({
    help: "File to write the supervisor's own pid to.",
    placeholder: "FILE",
    optional: true,
  }),
  postStart: flag.string({
    help: "Command to run once the processes are started, as a JSON array. If it fails, the supervisor exits with its code.",
    optional: true,
  }),
  restart: flag.string({
    help: "Command that replaces the supervisor when the machine has a new address or was removed, as a JSON array.",
    optional: true,
  }),
});

// The children must not inherit the umask of the shell that started the cluster. This is that of systemd.
process.umask(0o022);
const first = readSpec(config.spec);
// A line that cannot be written, for example to a full disk, is dropped.
process.stdout.on("error", () => undefined);
const log: Log = (message, keys) => {
  const line = { time: new Date().toISOString(), component: "supervisor", name: first.name, msg: message, ...keys };
  process.stdout.write(`${JSON.stringify(line)}\n`);
};
const supervisor = new Supervisor(log);
let duties: ((() => void) | undefined)[] = [];
const stopDuties = (): void => duties.forEach((stop) => stop?.());
const apply = (spec: SupervisorSpec): void => {
  supervisor.apply(spec);
  stopDuties();
  const { job, firewallsOf } = spec;
  duties = [job && serveJobs(job, log), firewallsOf === undefined ? undefined : syncFirewalls(firewallsOf, log)];
};
process.on("SIGHUP", () => apply(readSpec(config.spec)));
for (const signal of ["SIGTERM", "SIGINT"] as const) {
  process.on(signal, () => {
    supervisor.stop();
    process.exit(0);
  });
}
apply(first);
// A caller that waits for this file can rely on every child having been started.
const self = processIdOf(process.pid);
if (config.pidFile !== undefined && self !== undefined) supervisor.recordPid(config.pidFile, self);
let postStart: ChildProcess | undefined;
if (config.postStart !== undefined) {
  postStart = startProgram(JSON.parse(config.postStart) as string[], { stdio: "inherit" });
  postStart.on("exit", (code) => code !== 0 && process.exit(code ?? 1));
  process.on("exit", () => postStart?.kill());
}
if (config.restart !== undefined) {
  const command = JSON.parse(config.restart) as string[];
  watchMachine(dirname(config.spec), log, () => {
    postStart?.kill();
    stopDuties();
    process.execve!(command[0]!, command, process.env);
  });
}
