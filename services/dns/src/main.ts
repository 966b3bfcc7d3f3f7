import { parseIpv4 } from "@trireme/api";
import { collectWhenIdle, systemClock } from "@trireme/base";
import { parseConfigOrExit } from "@trireme/config";
import { isAllowedSource, readAllowList, readPodNamespace, watchAllowList } from "@trireme/machine";
import { createLogger, createRegistry, serveProfiles } from "@trireme/telemetry";
import { ClusterDns } from "./app.ts";
import { dnsFlags } from "./config.ts";

/** Graceful shutdown timeout. Clients retry any queries that are dropped. */
const STOP_MS = 2000;

const config = parseConfigOrExit("dns", dnsFlags);
const log = createLogger("dns", { keys: { node: config.name } });
let allowed = readAllowList(config.hostDir);
watchAllowList(config.hostDir, () => {
  try {
    allowed = readAllowList(config.hostDir);
  } catch (err) {
    log.warn("failed to read the allow list, keeping the previous one", { err });
  }
}).unref();
const dns = new ClusterDns(
  {
    ...config,
    isClient: (source) => isAllowedSource(allowed, source),
    namespaceOf: (source) => readPodNamespace(config.hostDir, parseIpv4(source)!),
  },
  log,
  createRegistry(),
);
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
