// Nine pods in three namespaces on two nodes, each in a network namespace, with the agent's rules for each node.
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { INGRESS_PORTS, type NetworkPolicy } from "@trireme/api";
import { PROXY_GID } from "@trireme/node-agent";
import { expect, vi } from "vitest";
import { type TestPod, policyOf } from "./policy-notation.ts";

export const PREFIX = `tp${process.pid}-`;
export const TARGETS = ["tcp:80", "tcp:81", "udp:80"];
/** How long to keep waiting for connections that must be blocked, after all allowed connections have succeeded. */
const BLOCKED_MS = 100;
const dir = mkdtempSync(join(tmpdir(), "policy-"));
export const ip = (...args: string[]): string => execFileSync("ip", args, { encoding: "utf8" });
const AGENT = fileURLToPath(new URL("policy-harness.ts", import.meta.url));
const POD = fileURLToPath(new URL("policy-pod.ts", import.meta.url));

interface Message {
  readonly round?: number;
  readonly reached?: string;
  /** The client's address, as the server has seen it. */
  readonly source?: string;
  readonly ended?: string;
}

/** A process in a network namespace that reads and writes lines of JSON. */
class Process {
  readonly messages: Message[] = [];
  private readonly child: ChildProcess;

  constructor(netns: string, script: string, ...args: string[]) {
    const command = ["netns", "exec", PREFIX + netns, process.execPath, script, ...args];
    this.child = spawn("ip", command, { stdio: ["pipe", "pipe", "inherit"] });
    createInterface({ input: this.child.stdout! }).on("line", (line) => this.messages.push(JSON.parse(line)));
  }

  get pid(): number {
    return this.child.pid!;
  }

  send(message: object): void {
    this.child.stdin!.write(`${JSON.stringify(message)}\n`);
  }

  async stop(): Promise<void> {
    const ended = once(this.child, "exit");
    this.child.stdin!.end();
    await ended;
  }
}

type Pod = TestPod & { readonly node: number; readonly id: string };
export const PODS: readonly Pod[] = ["x", "y", "z"].flatMap((namespace, row) =>
  ["a", "b", "c"].map((name, column) => {
    const node = name === "c" ? 2 : 1;
    const address = `10.244.${node}.${10 * (row + 1) + column}`;
    return { namespace, name, address, node, id: `${namespace}${name}`, http: name === "b" ? 81 : 80 };
  }),
);
export const find = (id: string): Pod => PODS.find((pod) => pod.id === id)!;
const processes = new Map<string, Process>();
let round = 0;

export function addPod({ address, id, node }: { address: string; id: string; node: number }): void {
  ip("netns", "add", PREFIX + id);
  ip("-n", PREFIX + id, "link", "add", "eth0", "type", "veth", "peer", "name", id, "netns", `${PREFIX}n${node}`);
  ip("-n", `${PREFIX}n${node}`, "link", "set", id, "master", "cni0", "up");
  ip("-n", PREFIX + id, "addr", "add", `${address}/24`, "dev", "eth0");
  for (const link of ["lo", "eth0"]) ip("-n", PREFIX + id, "link", "set", link, "up");
  ip("-n", PREFIX + id, "route", "add", "default", "via", `10.244.${node}.1`);
}

/** Starts a further client and server in a network namespace. `args` are those of policy-pod.ts. */
export async function start(id: string, netns: string, ...args: string[]): Promise<void> {
  processes.set(id, new Process(netns, POD, ...args));
  await vi.waitFor(() => expect(processes.get(id)!.messages.length).toBe(1), { timeout: 60_000 });
}

export async function startLab(): Promise<void> {
  for (const node of [1, 2]) ip("netns", "add", `${PREFIX}n${node}`);
  ip("-n", `${PREFIX}n1`, "link", "add", "eth0", "type", "veth", "peer", "name", "eth0", "netns", `${PREFIX}n2`);
  for (const node of [1, 2]) {
    const inside = (...args: string[]): string => ip("-n", `${PREFIX}n${node}`, ...args);
    inside("addr", "add", `192.0.2.${node}/24`, "dev", "eth0");
    inside("link", "add", "cni0", "type", "bridge");
    inside("addr", "add", `10.244.${node}.1/24`, "dev", "cni0");
    for (const link of ["lo", "eth0", "cni0"]) inside("link", "set", link, "up");
    const ends = ["local", `192.0.2.${node}`, "remote", `192.0.2.${3 - node}`];
    inside("link", "add", "trireme-vxlan", "up", "type", "vxlan", "id", "84", ...ends, "dstport", "4789");
    inside("addr", "add", `10.244.${node}.0/32`, "dev", "trireme-vxlan");
    inside("route", "add", `10.244.${3 - node}.0/24`, "via", `10.244.${3 - node}.0`, "dev", "trireme-vxlan", "onlink");
    ip("netns", "exec", `${PREFIX}n${node}`, "sysctl", "-qw", "net.ipv4.ip_forward=1");
    processes.set(`rules${node}`, new Process(`n${node}`, AGENT, mkdtempSync(join(dir, "node-")), `${node}`));
    processes.set(`proxy${node}`, new Process(`n${node}`, POD, `${PROXY_GID}`, `${INGRESS_PORTS.http}`));
    processes.set(`n${node}`, new Process(`n${node}`, POD));
  }
  for (const pod of PODS) {
    addPod(pod);
    processes.set(pod.id, new Process(pod.id, POD));
  }
  for (const id of [...PODS.map((pod) => pod.id), "n1", "n2", "proxy1", "proxy2"]) {
    await vi.waitFor(() => expect(processes.get(id)!.messages.length).toBe(1), { timeout: 60_000 });
  }
  for (const { address, id, node } of PODS) await update(node, { bind: { ip: address, pid: processes.get(id)!.pid } });
}

export async function stopLab(): Promise<void> {
  await Promise.all([...processes.values()].map((one) => one.stop()));
  for (const line of ip("netns", "list").split("\n"))
    if (line.startsWith(PREFIX)) ip("netns", "del", line.split(" ")[0]!);
  rmSync(dir, { recursive: true });
}

export const objectOf = ({ address, http, id, name, namespace }: TestPod & { id: string }): object => ({
  metadata: { name, namespace, uid: id, labels: { pod: name } },
  spec: { containers: [{ name: "c", ports: [{ name: "http", containerPort: http }] }] },
  status: { phase: "Running", podIP: address },
});

/** Sends a message to the agent of a node and waits until its rules are in the kernel. */
export async function update(node: number, message: object): Promise<void> {
  const agent = processes.get(`rules${node}`)!;
  const count = agent.messages.length;
  agent.send(message);
  await vi.waitFor(() => expect(agent.messages.length).toBeGreaterThan(count), { timeout: 60_000, interval: 5 });
}

export async function apply(policies: readonly (string | NetworkPolicy)[], more: object = {}): Promise<void> {
  const namespaces = ["x", "y", "z", "kube-system"].map((name) => ({
    metadata: { name, labels: { ns: name, "kubernetes.io/metadata.name": name } },
  }));
  const list = policies.map((one) => (typeof one === "string" ? policyOf(one) : one));
  const objects = { policies: list, namespaces, pods: PODS.map(objectOf), ...more };
  const localOf = (node: number): string[] => PODS.filter((pod) => pod.node === node).map(({ id }) => id);
  await Promise.all([1, 2].map((node) => update(node, { ...objects, local: localOf(node) })));
}

export const addressesOf = (servers: readonly Pod[]): string[] =>
  servers.flatMap(({ address }) => TARGETS.map((target) => target.replace(":", `:${address}:`)));

/**
 * Dials each `protocol:address:port` target from each client. Returns a function that lists the `client target` pairs
 * that received a response.
 */
export function connect(clients: readonly string[], targets: readonly string[]): () => string[] {
  round += 1;
  const current = round;
  for (const id of clients) processes.get(id)!.send({ round, targets });
  return () =>
    clients.flatMap((id) =>
      processes
        .get(id)!
        .messages.flatMap((one) => (one.round === current && one.reached ? [`${id} ${one.reached}`] : [])),
    );
}

/** Returns the messages of a client since the latest call of {@link connect}. */
export const messagesOf = (id: string): Message[] => processes.get(id)!.messages.filter((one) => one.round === round);

export async function expectReached(reached: () => string[], expected: readonly string[]): Promise<void> {
  const missing = (): string[] => {
    const found = new Set(reached());
    return expected.filter((one) => !found.has(one));
  };
  await expect.poll(missing, { timeout: 20_000, interval: 10 }).toEqual([]);
  await sleep(BLOCKED_MS);
  const wanted = new Set(expected);
  expect(
    reached().filter((one) => !wanted.has(one)),
    "connections that must be blocked",
  ).toEqual([]);
}

const PROTOCOLS = ["TCP", "UDP"].map((protocol) => ({ name: protocol.toLowerCase(), protocol }));

/** Returns a Service with a node port and one endpoint, for TCP and UDP. */
export const published = (address: string, port: number, ...balanced: string[]): object => ({
  services: [
    {
      metadata: { name: "s", namespace: "x", uid: "s" },
      spec: {
        type: "LoadBalancer",
        clusterIP: "10.96.0.9",
        ports: PROTOCOLS.map((one) => ({ ...one, port: 80, nodePort: 30_080 })),
      },
      status: { loadBalancer: { ingress: balanced.map((one) => ({ ip: one })) } },
    },
  ],
  slices: [
    {
      metadata: { name: "s", namespace: "x", labels: { "kubernetes.io/service-name": "s" } },
      addressType: "IPv4",
      endpoints: [{ addresses: [address] }],
      ports: PROTOCOLS.map((one) => ({ ...one, port })),
    },
  ],
});
