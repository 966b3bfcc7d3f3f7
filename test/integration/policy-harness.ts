// Enforces the NetworkPolicies of one node, in its network namespace: `node policy-harness.ts DIR`. Each line of
// standard input is `{policies, namespaces, pods, local}`, where `local` has the names of the node's pods, or
// `{start: pod}` for a pod whose containers are about to start. Writes `{}` once the rules are in the kernel. Exits at
// the end of the input.
import { createInterface } from "node:readline";
import type { Namespace, NetworkPolicy, Node, Pod } from "@trireme/api";
import { systemClock } from "@trireme/base";
import { PolicyEnforcer, type PolicyEnforcerOptions } from "@trireme/node-agent";
import { silentLogger } from "@trireme/telemetry";

interface Objects {
  readonly policies: readonly NetworkPolicy[];
  readonly namespaces: readonly Namespace[];
  readonly pods: readonly Pod[];
  readonly local: readonly string[];
}

// Sentinel pod. Each update starts a new one and is complete once that pod's rules are programmed.
const marker = (uid: string): Pod => ({ metadata: { name: "marker", namespace: "marker", uid }, spec: {} }) as Pod;
const isolated: NetworkPolicy = { metadata: { name: "marker", namespace: "marker" }, spec: { podSelector: {} } };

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
  nodes: source((): Node[] => []),
  peers: () => source(() => objects.pods),
};
const log = { ...silentLogger, error: (text: string, keys?: object) => console.error(text, keys) };
const enforcer = new PolicyEnforcer({ dir: process.argv[2]!, informers, clock: systemClock, log });
enforcer.start();
let updates = 0;
createInterface({ input: process.stdin })
  .on("line", (line) => {
    const message = JSON.parse(line) as Objects & { readonly start?: Pod };
    if (message.start === undefined) objects = message;
    for (const listener of listeners) listener();
    const [pod, address] =
      message.start === undefined
        ? [marker(String(updates++)), "10.244.99.1"]
        : [message.start, message.start.status!.podIP!];
    void enforcer.enforced(pod, address).then(() => console.log("{}"));
  })
  .on("close", () => process.exit(0));
