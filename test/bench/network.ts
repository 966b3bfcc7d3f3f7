/**
 * `tri bench network`: measures cross-node pod-to-pod requests through Services, NetworkPolicies and the ingress proxy,
 * relative to direct requests to the pod IP. Each request has its own connection. Prints one JSON line for each path,
 * with medians of all rounds; ratios above 1 are better than the direct path. The client sends both kinds of requests
 * in turn, so that other load affects them equally. The node and the pods are network namespaces with the agent's
 * Service proxy and policies, without a cluster. Environment: TRIREME_BENCH_ROUNDS (9), TRIREME_BENCH_SECONDS (3) per
 * measurement.
 */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { INGRESS_PORTS } from "@trireme/api";
import { must } from "../e2e/process.ts";
import { median } from "./report/figures.ts";

const ROUNDS = Number(process.env["TRIREME_BENCH_ROUNDS"] ?? 9);
const SECONDS = process.env["TRIREME_BENCH_SECONDS"] ?? "3";
const SERVICES = 1000;
const POLICIES = 500;
/** Number of additional pods on the node, each with a NetworkPolicy. */
const PODS = 100;
const fileOf = (path: string): string => fileURLToPath(new URL(path, import.meta.url));
const PEER = fileOf("network/peer.ts");
const DIR = mkdtempSync(join(tmpdir(), "trireme-bench-network-"));

/** Addresses expected by the proxy harness, which acts as node n1. The server is a pod on another node. */
const NODE = "192.0.2.21";
const SERVER = "10.244.2.2";
const SERVER_PORT = 9000;
/**
 * Second server port, used for direct requests. If both paths shared a port, most Service connections would collide
 * with conntrack entries of direct connections, and the kernel would have to remap their source port.
 */
const DIRECT_PORT = 9001;
/**
 * Client IPs. Each represents a pod in its own namespace, selected by no NetworkPolicy (`open`), by one of many
 * (`isolated`), or by all of them (`crowded`).
 */
const CLIENTS = { open: "10.244.1.3", isolated: "10.244.1.4", crowded: "10.244.1.5" } as const;
const netnsOf = (name: string): string => `trireme-bench-${name}-${process.pid}`;

interface Result {
  readonly meanMs: number;
  readonly p99Ms: number;
}

const ip = (...args: string[]): string => execFileSync("ip", args, { encoding: "utf8" });
const children: ChildProcess[] = [];

/** Starts a program in a network namespace. */
function start(netns: string, ...args: string[]): ChildProcess {
  const words = ["netns", "exec", netnsOf(netns), process.execPath, ...args];
  const child = spawn("ip", words, { stdio: ["pipe", "pipe", "inherit"] });
  children.push(child);
  return child;
}

async function lineOf({ stdout }: ChildProcess): Promise<void> {
  const lines = createInterface({ input: stdout! });
  const ended = once(lines, "close").then(() => Promise.reject(new Error("a program of the benchmark has exited")));
  await Promise.race([once(lines, "line"), ended]);
  ended.catch(() => undefined);
  lines.close();
}

function connect(name: string, address: string, gateway: string, device: string): void {
  ip("netns", "add", netnsOf(name));
  ip("-n", netnsOf(name), "link", "set", "lo", "up");
  ip("-n", netnsOf("node"), "link", "add", device, "type", "veth", "peer", "name", "eth0", "netns", netnsOf(name));
  ip("-n", netnsOf("node"), "link", "set", device, "up");
  ip("-n", netnsOf(name), "addr", "add", address, "dev", "eth0");
  ip("-n", netnsOf(name), "link", "set", "eth0", "up");
  ip("-n", netnsOf(name), "route", "add", "default", "via", gateway);
}

function setSysctl(netns: string, path: string, value: number): void {
  execFileSync("ip", ["netns", "exec", netnsOf(netns), "sh", "-c", `echo ${value} >/proc/sys/${path}`]);
}

async function createNetwork(): Promise<void> {
  const node = netnsOf("node");
  ip("netns", "add", node);
  ip("-n", node, "link", "set", "lo", "up");
  ip("-n", node, "link", "add", "cni0", "type", "bridge");
  ip("-n", node, "addr", "add", "10.244.1.1/24", "dev", "cni0");
  ip("-n", node, "link", "set", "cni0", "up");
  connect("client", `${CLIENTS.open}/24`, "10.244.1.1", "client");
  ip("-n", node, "link", "set", "client", "master", "cni0");
  for (const address of [CLIENTS.isolated, CLIENTS.crowded]) {
    ip("-n", netnsOf("client"), "addr", "add", `${address}/24`, "dev", "eth0");
  }
  // The rules accept the packets of other nodes' pods only from a device with the name of a tunnel.
  connect("server", "192.0.2.22/24", NODE, "trireme-vxlan");
  ip("-n", node, "addr", "add", `${NODE}/24`, "dev", "trireme-vxlan");
  ip("-n", node, "route", "add", "10.244.2.0/24", "via", "192.0.2.22");
  ip("-n", netnsOf("server"), "addr", "add", `${SERVER}/32`, "dev", "lo");
  // The client cycles through its ephemeral ports in seconds, so TIME_WAIT entries would delay new connections.
  setSysctl("node", "net/netfilter/nf_conntrack_tcp_timeout_time_wait", 1);
  setSysctl("server", "net/ipv4/tcp_max_tw_buckets", 0);
  setSysctl("node", "net/ipv4/ip_forward", 1);
}

/** Programs the nftables rules for all Services and NetworkPolicies. */
async function createRules(): Promise<void> {
  const names = Array.from({ length: SERVICES }, (_, index) => `s${index}`);
  const services = names.map((name, index) => ({
    metadata: { name, namespace: "open" },
    spec: {
      type: "LoadBalancer",
      clusterIP: `10.96.${1 + (index >> 8)}.${index & 255}`,
      ports: [{ port: 80 + index, nodePort: 30_000 + index }],
    },
    status: { loadBalancer: { ingress: [{ ip: NODE }] } },
  }));
  const slices = names.map((name) => ({
    metadata: { name, namespace: "open", labels: { "kubernetes.io/service-name": name } },
    endpoints: [{ addresses: [SERVER] }],
    ports: [{ port: SERVER_PORT }],
  }));
  const pod = (name: string, namespace: string, podIP: string) => ({
    metadata: { name, namespace, uid: name, labels: { app: name } },
    spec: {},
    status: { podIP, phase: "Running" },
  });
  const policy = (namespace: string, podSelector: object, index: number, cidr: string): object => ({
    metadata: { name: `p${index}`, namespace },
    spec: { podSelector, policyTypes: ["Egress"], egress: [{ to: [{ ipBlock: { cidr } }] }] },
  });
  const policies = Array.from({ length: POLICIES }, (_, index) => {
    const isLast = index === POLICIES - 1;
    const cidr = isLast ? `${SERVER}/32` : `198.51.${100 + (index >> 8)}.${index & 255}/32`;
    const selector = { matchLabels: { app: isLast ? "isolated" : `a${index}` } };
    return [policy("isolated", selector, index, cidr), policy("crowded", {}, index, cidr)];
  });
  const namespaces = Object.keys(CLIENTS).map((name) => ({ metadata: { name } }));
  const others = Array.from({ length: PODS }, (_, index) => pod(`a${index}`, "isolated", `10.244.1.${10 + index}`));
  const pods = [...Object.entries(CLIENTS).map(([name, address]) => pod(name, name, address)), ...others];
  const local = pods.map(({ metadata }) => metadata.name);
  const inputs = {
    "../integration/proxy-harness.ts": { services, slices },
    "../integration/policy-harness.ts": { policies: policies.flat(), namespaces, pods, local },
  };
  for (const [file, input] of Object.entries(inputs)) {
    const child = start("node", fileOf(file), DIR);
    // Skip the line that the proxy prints at startup.
    if (file.includes("proxy")) await lineOf(child);
    child.stdin!.write(`${JSON.stringify(input)}\n`);
    await lineOf(child);
  }
}

/** Compares the latency of requests from `source` to `host:port` with that of direct requests. */
async function compare(path: string, source: string, host: string, port: number): Promise<void> {
  const runs: [Result, Result][] = [];
  const targets = [CLIENTS.open, SERVER, String(DIRECT_PORT), source, host, String(port)];
  const args = ["netns", "exec", netnsOf("client"), process.execPath, PEER, "load", SECONDS, ...targets];
  for (let round = 0; round < ROUNDS; round++) runs.push(JSON.parse(await must("ip", args)) as [Result, Result]);
  const middle = (value: (run: [Result, Result]) => number): number => Number(median(runs.map(value)).toPrecision(3));
  const ratio = {
    requests: middle(([direct, other]) => direct.meanMs / other.meanMs),
    p99: middle(([direct, other]) => direct.p99Ms / other.p99Ms),
  };
  const meanMs = middle(([, other]) => other.meanMs);
  const p99Ms = middle(([, other]) => other.p99Ms);
  console.log(JSON.stringify({ bench: "network", path, ratio, meanMs, p99Ms }));
}

try {
  await createNetwork();
  await lineOf(start("server", PEER, "serve", String(SERVER_PORT), String(DIRECT_PORT)));
  await createRules();
  // Control run, which shows the measurement error.
  await compare("direct", CLIENTS.open, SERVER, SERVER_PORT);
  await compare("cluster IP", CLIENTS.open, "10.96.1.7", 87);
  await compare("node port", CLIENTS.open, NODE, 30_007);
  await compare("load balancer", CLIENTS.open, NODE, 87);
  await lineOf(start("node", fileOf("network/ingress.ts"), join(DIR, "ingress"), NODE, SERVER, String(SERVER_PORT)));
  await compare("ingress", CLIENTS.open, NODE, INGRESS_PORTS.http);
  await compare(`${POLICIES} policies`, CLIENTS.isolated, SERVER, SERVER_PORT);
  await compare(`${POLICIES} policies of one pod`, CLIENTS.crowded, SERVER, SERVER_PORT);
} finally {
  for (const child of children) child.kill();
  for (const name of ["node", "server", "client"]) {
    if (ip("netns").includes(netnsOf(name))) ip("netns", "del", netnsOf(name));
  }
  rmSync(DIR, { recursive: true });
}
