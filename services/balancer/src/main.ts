import { readFileSync } from "node:fs";
import { collectWhenIdle, systemClock } from "@trireme/base";
import { flag, parseConfigOrExit } from "@trireme/config";
import type { BalancerConfig } from "@trireme/machine";
import { createLogger } from "@trireme/telemetry";
import { Balancer } from "./app.ts";

/** Starts a local cluster's load balancer, which exposes the API and NodePorts on 127.0.0.1. */
const flags = parseConfigOrExit("balancer", {
  config: flag.string({ help: "JSON file that lists servers, ports and certificates.", placeholder: "FILE" }),
});
const config = JSON.parse(readFileSync(flags.config, "utf8")) as BalancerConfig;
const balancer = new Balancer(config, createLogger("balancer"));
await balancer.start();
collectWhenIdle(systemClock);
for (const signal of ["SIGTERM", "SIGINT"] as const) {
  process.on(signal, () => {
    balancer.stop();
    process.exit(0);
  });
}
