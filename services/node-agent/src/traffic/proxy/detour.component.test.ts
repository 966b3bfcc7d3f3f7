/**
 * Goal: NetworkPolicies see the address of a client whose packets take a detour. Method: two network namespaces with the
 * addresses of pods reach each other only through the tunnel device of a third, which has the rules of a node.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { EndpointSlice, Ipv4, Ipv4Cidr, Service } from "@trireme/api";
import { runProgram } from "@trireme/system";
import { expect, it, onTestFinished } from "vitest";
import { VXLAN } from "../network/interfaces.ts";
import { renderReplacement } from "../network/nft-table.ts";
import { forwardedSource, proxySource } from "../network/sources.ts";
import { TABLE, proxyTable } from "./render.ts";
import { portRules } from "./service-rules.ts";

const CIDRS = [0, 1, 2].map((index) => `10.244.${index}.0/24` as Ipv4Cidr);
const OWN_CIDR = CIDRS[1]!;
const GATEWAY = proxySource(OWN_CIDR);
const CLIENT = "10.244.0.5";
const SERVER = "10.244.2.5";
const NODE_PORT = 30_080;

async function namespace() {
  const holder = spawn("unshare", ["--net", "sh", "-c", "echo; exec cat"]);
  onTestFinished(() => void holder.stdin.end());
  await once(holder.stdout, "data");
  const enter = `--net=/proc/${holder.pid}/ns/net`;
  const run = (command: string[], input?: string) => runProgram(["nsenter", enter, ...command], { input });
  return { pid: holder.pid, enter, run, ip: (...lines: string[]) => run(["ip", "-batch", "-"], lines.join("\n")) };
}

function rulesOfThirdNode(): string {
  const service: Service = {
    metadata: { name: "web", namespace: "n" },
    spec: { type: "NodePort", clusterIP: "10.96.0.10", ports: [{ port: 80, nodePort: NODE_PORT }] },
  };
  const slice: EndpointSlice = {
    metadata: { name: "web-1", namespace: "n", labels: { "kubernetes.io/service-name": "web" } },
    addressType: "IPv4",
    ports: [{ port: 80 }],
    endpoints: [{ addresses: [SERVER] }],
  };
  const address = "192.0.2.11" as Ipv4;
  const network = { address, podCidr: OWN_CIDR, podCidrs: CIDRS, servers: [], nodes: [address] };
  return renderReplacement(TABLE, proxyTable(portRules([service], [slice], "n1", network), network));
}

it("keeps the source of a connection that it only forwards, but not of one that it translates", async () => {
  const [third, client, server] = await Promise.all([namespace(), namespace(), namespace()]);
  await third.ip(`link add ${VXLAN} up type bridge`, `address add ${GATEWAY} dev ${VXLAN}`);
  await third.ip(`route add 10.244.0.0/16 dev ${VXLAN}`);
  await third.run(["sysctl", "net.ipv4.ip_forward=1"]);
  await third.run(["nft", "-f", "-"], rulesOfThirdNode());
  for (const [end, address] of [
    [client, CLIENT],
    [server, SERVER],
  ] as const) {
    await third.ip(`link add end${end.pid} up master ${VXLAN} type veth peer eth0 netns ${end.pid}`);
    await end.ip(
      "link set eth0 up",
      `address add ${address} dev eth0`,
      `route add default via ${GATEWAY} dev eth0 onlink`,
    );
    await end.run(["sysctl", "net.ipv4.conf.all.accept_redirects=0", "net.ipv4.conf.eth0.accept_redirects=0"]);
  }
  const echoSource = "net.createServer((one) => one.end(one.remoteAddress)).listen(80, '0.0.0.0', console.log)";
  const listener = spawn("nsenter", [server.enter, process.execPath, "-e", echoSource]);
  onTestFinished(() => void listener.kill());
  await once(listener.stdout, "data");
  const sourceAt = (host: string, port: number) =>
    client.run([process.execPath, "-e", `net.connect(${port}, "${host}").pipe(process.stdout)`]);
  expect(await sourceAt(SERVER, 80)).toBe(CLIENT);
  expect(await sourceAt(GATEWAY, NODE_PORT)).toBe(forwardedSource(OWN_CIDR));
});
