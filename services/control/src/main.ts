import { setFlagsFromString } from "node:v8";
import { collectWhenIdle, errorFrom, onClockStep, systemClock } from "@trireme/base";
import { parseConfigOrExit } from "@trireme/config";
import { createLogger, serveProfiles } from "@trireme/telemetry";
import { createControl } from "./app.ts";
import { controlFlags } from "./config.ts";

/** Shutdown timeout. Requests drain within 6 s, but later steps depend on other servers, which may be unresponsive. */
const STOP_TIMEOUT_MS = 15_000;

// The flag has sized this thread's heap. Workers allocate few buffers, so it would only make them keep more garbage.
setFlagsFromString("--initial-old-space-size=0");

const config = parseConfigOrExit("trireme-control", controlFlags);
const log = createLogger("control");
/** Logs the message without a stack trace, since the cause is usually the configuration, e.g. a missing key. */
const exitWithError = (thrown: unknown): never => {
  log.error("failed to start", { err: errorFrom(thrown).message });
  process.exit(1);
};

// Timers derive from wall-clock times, such as the next run of a CronJob. The supervisor restarts the process.
onClockStep(systemClock, (stepMs) => {
  log.warn("clock was set, restarting", { stepMs });
  process.kill(process.pid, "SIGTERM");
});
const control = await createControl(config, log).catch(exitWithError);

for (const signal of ["SIGTERM", "SIGINT"] as const) {
  process.once(signal, () => {
    log.info("stopping", { signal });
    setTimeout(() => {
      log.warn("failed to stop in time, exiting", { timeoutMs: STOP_TIMEOUT_MS });
      process.exit(1);
    }, STOP_TIMEOUT_MS);
    void control.stop().then(() => process.exit(0));
  });
}

await control.start().catch(exitWithError);
collectWhenIdle(systemClock);
serveProfiles("apiserver", log);
