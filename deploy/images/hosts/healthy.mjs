#!/usr/local/bin/node
/** Exits with 0 if this machine is ready: `/readyz` of a server, `/healthz` of a node's agent. */
import { existsSync, readFileSync } from "node:fs";
import { get } from "node:https";

const pki = `${process.env.TRIREME_DATA_DIR ?? "/var/lib/trireme/host"}/pki`;
const isServer = existsSync(`${pki}/apiserver.crt`);
// Skip verification on a node: it lacks the node CA that signs its agent's certificate. Only the status code is read.
const trust = isServer ? { ca: readFileSync(`${pki}/ca.crt`) } : { rejectUnauthorized: false };
const request = get(
  {
    ...trust,
    host: process.env.TRIREME_ADDRESS,
    port: isServer ? 6443 : 10_250,
    path: isServer ? "/readyz" : "/healthz",
    timeout: 3_000,
  },
  (response) => {
    response.resume();
    console.log(`HTTP ${response.statusCode}`);
    process.exit(response.statusCode === 200 ? 0 : 1);
  },
);
request.on("timeout", () => request.destroy(new Error("no response within 3 s")));
request.on("error", (error) => {
  console.log(error.message);
  process.exit(1);
});
