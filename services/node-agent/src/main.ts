import { collectWhenIdle, onClockStep, systemClock } from "@trireme/base";
import { parseConfigOrExit } from "@trireme/config";
import { createLogger, createRegistry, serveProfiles } from "@trireme/telemetry";
import { Agent } from "./app.ts";
import { agentFlags } from "./config.ts";

/** Graceful shutdown timeout, after which the process exits anyway. Running pods are unaffected. */
const STOP_MS = 5000;

// jemalloc is for this process. The programs that it runs are short-lived, and some enter the root of a container.
delete process.env["LD_PRELOAD"];

const config = parseConfigOrExit("node-agent", agentFlags);
const log = createLogger("node-agent", { keys: { node: config.name, cluster: config.clusterName } });
// Deadlines and backoffs in memory are wall-clock times. The supervisor starts the next process.
onClockStep(systemClock, (stepMs) => {
  log.warn("clock was set, restarting", { stepMs });
  process.kill(process.pid, "SIGTERM");
});
const agent = new Agent(config, log, createRegistry());
await agent.start();
collectWhenIdle(systemClock);
serveProfiles("agent", log);
let stopping = false;
for (const signal of ["SIGTERM", "SIGINT"] as const) {
  process.on(signal, () => {
    if (stopping) return;
    stopping = true;
    log.info("shutting down, leaving pods running", { signal });
    setTimeout(() => process.exit(0), STOP_MS).unref();
    void agent.stop().then(() => process.exit(0));
  });
}
