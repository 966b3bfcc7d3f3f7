import { setPriority } from "node:os";
import { EXIT_REMOVED, collectWhenIdle, errorFrom, systemClock } from "@trireme/base";
import { parseConfigOrExit } from "@trireme/config";
import { createLogger, serveProfiles } from "@trireme/telemetry";
import { StoreApp } from "./app.ts";
import { programFlags } from "./config.ts";
import { foundMember } from "./recover.ts";
import { exportStore, restoreStore } from "./restore.ts";
import { readStoreTls } from "./tls.ts";

/** Process nice value. The store runs at raised priority because delayed heartbeats trigger elections. */
const PRIORITY = -10;

const config = parseConfigOrExit("trireme-store", programFlags);
const log = createLogger("store", { keys: { member: config.name } });
try {
  setPriority(PRIORITY);
} catch (err) {
  log.debug("failed to raise process priority", { err });
}

function exitWith(error: unknown): never {
  process.stderr.write(`${errorFrom(error).message}\n`);
  process.exit(1);
}

if (config.found) {
  await foundMember(config).catch(exitWith);
  process.exit(0);
}

if (config.restoreFrom !== undefined) {
  const { restoreFrom: file, leaveBehind: omitKeys } = config;
  await restoreStore({ config, file, omitKeys, log }).catch(exitWith);
  process.exit(0);
}

if (config.exportTo !== undefined) {
  const exported = await exportStore(config.dataDir, config.exportTo, log).catch(exitWith);
  process.stdout.write(`${JSON.stringify(exported)}\n`);
  process.exit(0);
}

const app = new StoreApp({
  config,
  tls: readStoreTls(config.pkiDir, (err) =>
    log.error("failed to reload certificate, keeping the current one", { err }),
  ),
  log,
  onFatal: (error) => {
    // Exit rather than retry: a retried fsync can succeed without persisting the entries.
    log.error("failed to write the WAL, exiting", { err: errorFrom(error) });
    process.exit(1);
  },
  onRemoved: () => process.exit(EXIT_REMOVED),
  onDamaged: () => process.exit(1),
});
await app.start().catch((error: unknown) => {
  const { code, message } = errorFrom(error);
  log.error("failed to start store", { err: message });
  process.exit(code === "Gone" ? EXIT_REMOVED : 1);
});
// Blocking the event loop could trigger an election.
collectWhenIdle(systemClock, { mayBlock: false });
serveProfiles("store", log);

for (const signal of ["SIGTERM", "SIGINT"] as const) {
  process.once(signal, () => {
    log.info("shutting down", { signal });
    void app.stop().then(() => process.exit(0));
  });
}
