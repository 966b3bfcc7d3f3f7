// Programs a node's routes to pods on other nodes: `node routes-harness.ts NAME ADDRESS DIR`, in its network namespace.
// Each line of standard input is `{nodes, isEncrypted}`. Writes the public key of the node. Exits at the end of the
// input, once the routes are set.
import { createInterface } from "node:readline";
import type { Node } from "@trireme/api";
import { systemClock } from "@trireme/base";
import { DEFAULT_RANGES } from "@trireme/machine";
import { Routes, Tunnels, wireguardKey } from "@trireme/node-agent";
import { silentLogger } from "@trireme/telemetry";

const [self = "", address = "", dir = ""] = process.argv.slice(2);
let state: { nodes: Node[]; isEncrypted: boolean } | undefined;
const keyFile = `${dir}/wireguard.key`;
const routes = new Routes({
  self,
  address,
  ranges: DEFAULT_RANGES,
  nodes: { list: () => state?.nodes ?? [] },
  tunnels: new Tunnels(address, DEFAULT_RANGES, keyFile, systemClock),
  isEncrypted: () => state?.isEncrypted === true,
  clock: systemClock,
  log: silentLogger,
});
createInterface({ input: process.stdin })
  .on("line", (line) => {
    const isFirst = state === undefined;
    state = JSON.parse(line) as typeof state;
    if (isFirst) routes.start();
    else routes.requestUpdate();
  })
  .on("close", () => routes.stop());
console.log(wireguardKey(keyFile));
