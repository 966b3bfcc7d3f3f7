import { readFileSync } from "node:fs";
import { Agent, get } from "node:https";
import { join } from "node:path";
import { TriremeError } from "@trireme/base";
import type { Page } from "@trireme/telemetry";
import type { ControlConfig } from "./config.ts";

/** The store is local, so it is considered hung if it takes longer than this. */
const TIMEOUT_MS = 2000;

/**
 * Returns a page that proxies the local store's metrics for RBAC-authorized clients, since the store's own endpoint
 * accepts only certificates from the store CA. The page fails if the store does not respond, so that Prometheus marks
 * the target as down.
 */
export function storePage(config: Pick<ControlConfig, "address" | "pkiDir" | "storeMonitorPort">): Page {
  const read = (file: string): Buffer => readFileSync(join(config.pkiDir, file));
  const agent = new Agent({ keepAlive: true, maxSockets: 2 });
  return () =>
    new Promise((resolve, reject) => {
      const fail = (reason: string): void => {
        reject(new TriremeError("ServiceUnavailable", `failed to read metrics of the local store: ${reason}`));
      };
      // Reload on every scrape to pick up renewed certificates. The HTTPS agent pools connections per certificate.
      const tls = { ca: read("store-ca.crt"), cert: read("store-apiserver.crt"), key: read("store-apiserver.key") };
      const options = { ...tls, host: config.address, port: config.storeMonitorPort, path: "/metrics", agent };
      const request = get(options, (response) => {
        let text = "";
        response.setEncoding("utf8").on("data", (piece: string) => (text += piece));
        response.on("error", (error) => fail(error.message));
        response.on("end", () => {
          clearTimeout(timer);
          if (response.statusCode === 200) resolve(text);
          else fail(`status ${response.statusCode}`);
        });
      });
      const timer = setTimeout(() => request.destroy(new Error(`no response in ${TIMEOUT_MS / 1000} s`)), TIMEOUT_MS);
      request.on("error", (error) => {
        clearTimeout(timer);
        fail(error.message);
      });
    });
}
