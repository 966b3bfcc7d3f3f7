import { readFileSync } from "node:fs";
import { Agent, type RequestOptions, request } from "node:https";
import { createSecureContext } from "node:tls";
import { pollUntil } from "@trireme/base";
import { type Machine, PORTS, isNode } from "./machine.ts";

/** Startup usually takes seconds, but minutes on an overloaded machine. */
const READY_TIMEOUT_MS = 180_000;
const POLL_MS = 100;
/** A TLS handshake alone can take seconds on an overloaded machine. */
const REQUEST_TIMEOUT_MS = 10_000;

/** Waits until `/readyz` succeeds: for the store and apiserver on a server, and for the agent on a node. */
export async function waitReady(host: Machine): Promise<void> {
  const deadline = performance.now() + READY_TIMEOUT_MS;
  for (const endpoint of endpointsOf(host)) {
    // Reuse the connection, because handshakes slow down a starting machine.
    const agent = new Agent({ keepAlive: true, secureContext: createSecureContext(endpoint) });
    await pollUntil(() => respondsOk({ host: host.address, ...endpoint, agent }), {
      intervalMs: POLL_MS,
      timeoutMs: deadline - performance.now(),
      message: `${host.role} "${host.name}" did not become ready in time`,
      fix: `see the logs in ${host.dir}/log`,
    });
    agent.destroy();
  }
}

function endpointsOf(host: Machine): RequestOptions[] {
  // Skip TLS verification: only the status code matters, and a node does not have the CA of its agent's certificate.
  const agent = isNode(host) ? [{ port: PORTS.agentHttps, rejectUnauthorized: false }] : [];
  if (host.role === "node") return agent;
  const read = (file: string): Buffer => readFileSync(`${host.dir}/pki/${file}`);
  const identity = { ca: read("store-ca.crt"), cert: read("store-apiserver.crt"), key: read("store-apiserver.key") };
  return [{ port: PORTS.storeMetrics, ...identity }, { port: PORTS.https, ca: read("ca.crt") }, ...agent];
}

function respondsOk(options: RequestOptions): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = request({ ...options, path: "/readyz", timeout: REQUEST_TIMEOUT_MS });
    probe.on("response", (response) => {
      response.resume();
      resolve(response.statusCode === 200);
    });
    probe.on("timeout", () => probe.destroy());
    probe.on("error", () => resolve(false));
    probe.on("close", () => resolve(false));
    probe.end();
  });
}
