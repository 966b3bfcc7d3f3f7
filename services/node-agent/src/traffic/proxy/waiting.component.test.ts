/**
 * Goal: the kernel alone bounds a wait. Method: load the rules of a waiting Service without pods into a network
 * namespace, never update them, and connect from chosen source ports.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { EndpointSlice, Ipv4, Service } from "@trireme/api";
import { MAX_WAIT_SECONDS, withWait } from "@trireme/contracts";
import { runProgram } from "@trireme/system";
import { expect, it, onTestFinished, vi } from "vitest";
import { renderReplacement } from "../network/nft-table.ts";
import { TABLE, proxyTable } from "./render.ts";
import { portRules } from "./service-rules.ts";
import { MAX_WAITING_CONNECTIONS } from "./waiting.ts";

const TIMEOUT = { timeout: 120_000 };
const ADDRESS = "192.0.2.11" as Ipv4;
const CLUSTER_IP = "10.96.0.10";
const FIRST_PORT = 10_000;

/** Sends a SYN from each of COUNT ports, and prints the result of one more connection. */
const CLIENT = `
  const [first, count] = process.argv.slice(1).map(Number);
  const from = (localPort) => net.connect({ host: "${CLUSTER_IP}", port: 80, localPort });
  const end = (result) => process.stdout.write(result, () => process.exit());
  for (let port = first; port < first + count; port++) {
    const socket = from(port);
    await new Promise(setImmediate);
    socket.destroy();
  }
  from(first + count).on("error", ({ code }) => end(code));
  setTimeout(() => setImmediate(end, "waits"), 1000);`;

/** Returns a function that runs {@link CLIENT} on a node on which a Service waits. */
async function waitingNode(): Promise<(firstPort: number, count?: number) => Promise<string>> {
  const holder = spawn("unshare", ["--net", "sh", "-c", "echo; exec cat"]);
  onTestFinished(() => void holder.stdin.end());
  await once(holder.stdout, "data");
  const inside = (command: string[], input?: string) =>
    runProgram(["nsenter", `--net=/proc/${holder.pid}/ns/net`, ...command], { input });
  const service: Service = {
    metadata: { name: "web", namespace: "n" },
    spec: { clusterIP: CLUSTER_IP, ports: [{ port: 80 }] },
  };
  const metadata = { name: "web-1", namespace: "n", labels: { "kubernetes.io/service-name": "web" } };
  const slice = withWait({ metadata, addressType: "IPv4", endpoints: [] } as EndpointSlice, { since: 0 });
  const network = { address: ADDRESS, podCidrs: [], servers: [], nodes: [ADDRESS] };
  const links = ["link add sink up type bridge", "link set lo up", `address add ${ADDRESS} dev sink`];
  await inside(["ip", "-batch", "-"], [...links, "route add default dev sink"].join("\n"));
  await inside(
    ["nft", "-f", "-"],
    renderReplacement(TABLE, proxyTable(portRules([service], [slice], "n1", network), network)),
  );
  return (firstPort, count = 0) =>
    inside([process.execPath, "--input-type=module", "-e", CLIENT, `${firstPort}`, `${count}`]);
}

it("refuses a connection beyond the limit", TIMEOUT, async () => {
  const connect = await waitingNode();
  expect(await connect(FIRST_PORT, MAX_WAITING_CONNECTIONS - 1)).toBe("waits");
  expect(await connect(FIRST_PORT + MAX_WAITING_CONNECTIONS)).toBe("ECONNREFUSED");
});

it("refuses a connection that has waited for the limit, and lets a new one wait", TIMEOUT, async () => {
  const connect = await waitingNode();
  const startedAt = performance.now();
  await vi.waitFor(async () => expect(await connect(FIRST_PORT)).toBe("ECONNREFUSED"), {
    timeout: 90_000,
    interval: 3000,
  });
  expect(performance.now() - startedAt).toBeGreaterThan(MAX_WAIT_SECONDS * 1000);
  expect(await connect(FIRST_PORT + 1)).toBe("waits");
});
