import { collectWhenIdle, systemClock } from "@trireme/base";
import { parseConfigOrExit } from "@trireme/config";
import { isMemberSource, readMembers, watchMembers } from "@trireme/machine";
import { createLogger, createRegistry, serveProfiles } from "@trireme/telemetry";
import { ClusterDns } from "./app.ts";
import { dnsFlags } from "./config.ts";

/** Graceful shutdown timeout. Clients retry any queries that are dropped. */
const STOP_MS = 2000;

const config = parseConfigOrExit("dns", dnsFlags);
const log = createLogger("dns", { keys: { node: config.name } });
let members = readMembers(config.hostDir);
watchMembers(config.hostDir, () => {
  try {
    members = readMembers(config.hostDir);
  } catch (err) {
    log.warn("failed to read the list of members, keeping the previous one", { err });
  }
}).unref();
const dns = new ClusterDns({ ...config, isClient: (source) => isMemberSource(members, source) }, log, createRegistry());
await dns.start();
collectWhenIdle(systemClock);
serveProfiles("dns", log);
let stopping = false;
for (const signal of ["SIGTERM", "SIGINT"] as const) {
  process.on(signal, () => {
    if (stopping) return;
    stopping = true;
    setTimeout(() => process.exit(0), STOP_MS).unref();
    void dns.stop().then(() => process.exit(0));
  });
}
