// Programs the rules of node 1 or 2, in its network namespace: `node policy-harness.ts DIR NUMBER`. Each line of
// standard input is `{policies, namespaces, pods, local}`, where `local` has the names of the node's pods,
// `{start: pod}` for a pod whose containers are about to start, or `{bind: {ip, pid}}` for a new sandbox. Writes `{}`
// once the rules are in the kernel. Exits at the end of the input.
import { createInterface } from "node:readline";
import type { EndpointSlice, Ipv4, Ipv4Cidr, Namespace, NetworkPolicy, Node, Pod, Service } from "@trireme/api";
import { systemClock } from "@trireme/base";
import { clusterSettings } from "@trireme/contracts";
import { BridgePorts, PolicyEnforcer, type PolicyEnforcerOptions, ServiceProxy } from "@trireme/node-agent";
import { silentLogger } from "@trireme/telemetry";

interface Sandbox {
  readonly ip: string;
  readonly pid: number;
}

interface Objects {
  readonly policies: readonly NetworkPolicy[];
  readonly namespaces: readonly Namespace[];
  readonly pods: readonly Pod[];
  readonly local: readonly string[];
  readonly services?: Service[];
  readonly slices?: EndpointSlice[];
  readonly allowsMetadata?: boolean;
  readonly virtualIp?: Ipv4;
  readonly proxiedPorts?: string[];
}

const addressOf = (node: number): Ipv4 => `192.0.2.${node}` as Ipv4;
const cidrOf = (node: number): Ipv4Cidr => `10.244.${node}.0/24` as Ipv4Cidr;
const NODES = [1, 2];
const nodes = NODES.map((node): Node => ({
  metadata: { name: `n${node}` },
  spec: { podCIDR: cidrOf(node) },
  status: { addresses: [{ type: "InternalIP", address: addressOf(node) }] },
}));
const self = Number(process.argv[3]);

// Sentinel pod. Each update starts a new one and is complete once that pod's rules are programmed.
const marker = (uid: string): Pod =>
  ({ metadata: { name: "marker", namespace: "marker", uid }, spec: {}, status: { podIP: "10.244.99.1" } }) as Pod;
const isolated: NetworkPolicy = {
  metadata: { name: "marker", namespace: "marker" },
  spec: { podSelector: {}, policyTypes: ["Egress"] },
};

let objects: Objects = { policies: [], namespaces: [], pods: [], local: [] };
const listeners: (() => void)[] = [];
function source<T extends object>(list: () => readonly T[]): never {
  const onChange = (listener: (change: object) => void): (() => void) => {
    listeners.push(() => listener({ type: "added", key: "", object: list()[0] ?? marker("") }));
    return () => undefined;
  };
  return { hasSynced: true, synced: Promise.resolve(), list, onChange } as never;
}
const informers: PolicyEnforcerOptions["informers"] = {
  pods: source(() => objects.pods.filter(({ metadata }) => objects.local.includes(metadata.uid!))),
  policies: source(() => [isolated, ...objects.policies]),
  namespaces: source(() => objects.namespaces),
  nodes: source(() => nodes),
  services: source(() => objects.services ?? []),
  peers: () => source(() => objects.pods),
};
const log = { ...silentLogger, error: (text: string, keys?: object) => console.error(text, keys) };
const enforcer = new PolicyEnforcer({
  dir: process.argv[2]!,
  informers,
  settings: () => clusterSettings(undefined),
  publish: () => undefined,
  clock: systemClock,
  log,
});
enforcer.start();
let onApplied = (): void => undefined;
const proxy = new ServiceProxy({
  ingress: { applyEndpoints: async () => undefined },
  node: `n${self}`,
  services: { list: () => objects.services ?? [] },
  slices: { list: () => objects.slices ?? [] },
  network: () => ({
    address: addressOf(self),
    podCidr: cidrOf(self),
    podCidrs: NODES.map(cidrOf),
    allowsMetadata: objects.allowsMetadata ?? false,
    ...(objects.virtualIp && { virtualIp: { ip: objects.virtualIp, servers: [] } }),
    proxiedPorts: objects.proxiedPorts ?? [],
    servers: [],
    nodes: NODES.map(addressOf),
  }),
  clock: systemClock,
  log,
  events: { warning: (_, reason, message) => console.error(reason, message) },
  drainer: { applied: () => onApplied() },
  metrics: { proxySync: () => undefined },
});

async function bind(sandbox: Sandbox): Promise<void> {
  const cri = { listPodSandbox: async () => [], podSandboxProcess: async () => ({ ...sandbox, interfaces: {} }) };
  await new BridgePorts({ cri, warn: console.error }).bind({ id: "sandbox", ip: sandbox.ip });
  console.log("{}");
}

let updates = 0;
createInterface({ input: process.stdin })
  .on("line", (line) => {
    const message = JSON.parse(line) as Objects & { readonly start?: Pod; readonly bind?: Sandbox };
    if (message.bind !== undefined) return void bind(message.bind);
    if (message.start === undefined) objects = message;
    for (const listener of listeners) listener();
    const [pod, address] =
      message.start === undefined
        ? [marker(String(updates++)), "10.244.99.1"]
        : [message.start, message.start.status!.podIP!];
    const applied = new Promise<void>((resolve) => (onApplied = resolve));
    proxy.requestUpdate();
    void Promise.all([applied, enforcer.enforced(pod, address)]).then(() => console.log("{}"));
  })
  .on("close", () => process.exit(0));
