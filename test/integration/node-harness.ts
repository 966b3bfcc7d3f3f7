// Kubelet and Service proxy without a control plane, in the node's network namespace. Commands are JSON lines on
// standard input: `{op:"put"|"remove", pod}`, `{op:"secret", secret}`, `{op:"setting", key, value}`,
// `{op:"services", services, slices}`, and `{op:"listed"}` after the first pods. Statuses and events are JSON lines on standard output.
import { createInterface } from "node:readline";
import { type ActorSpec, ActorSystem } from "@trireme/actor";
import { type EndpointSlice, type Pod, type Secret, type Service, parseIpv4Cidr } from "@trireme/api";
import { TriremeError, systemClock as clock } from "@trireme/base";
import { createCri } from "@trireme/cri";
import { AgentMetrics, Kubelet, type KubeletApi, ServiceProxy } from "@trireme/node-agent";
import { createRegistry, silentLogger } from "@trireme/telemetry";

const [dir = "", address = "", cgroupParent = "", podCidr = ""] = process.argv.slice(2);
const print = (message: unknown): void => void process.stdout.write(`${JSON.stringify(message)}\n`);
const log = { ...silentLogger, warn: (text: string, keys?: object) => console.error(text, JSON.stringify(keys)) };
const unsupported = async (): Promise<never> => {
  throw new TriremeError("Invalid", "not supported by this test");
};

/** The actor of this pod (`namespace/name`) throws at its first message. */
const faultyPod = process.env["FAULTY_POD"];
const system = new ActorSystem({
  component: "node-agent",
  log: { ...log, warn: (_, restarted) => print({ restarted }) },
});

function failOnce<S, M, E>(spec: ActorSpec<S, M, E>): ActorSpec<S, M, E> {
  let calls = 0;
  const receive: typeof spec.behaviour.receive = (state, message) => {
    if (calls++ === 0) throw new Error("injected fault");
    return spec.behaviour.receive(state, message);
  };
  return { ...spec, behaviour: { ...spec.behaviour, receive } };
}

type Listener = Parameters<KubeletApi["pods"]["onChange"]>[0];
const pods = new Map<string, Pod>();
const secrets = new Map<string, Secret>();
/** Cluster settings. No other object is watched. */
const settings = new Map<string, Buffer>();
let onSettings: () => void = () => undefined;
const node = { metadata: { name: "n1" }, spec: {}, status: { allocatable: { cpu: "64", memory: "64Gi" } } };
const listeners: Listener[] = [];
const notify: Listener = (change) => listeners.forEach((listener) => listener(change));
let listed: () => void = () => undefined;
let objects: { services: Service[]; slices: EndpointSlice[] } = { services: [], slices: [] };
type Command = { op: string; pod: Pod; secret: Secret; key: string; value: string } & typeof objects;
const metrics = new AgentMetrics(createRegistry(), createRegistry({ processMetrics: false }), clock);
const events = {
  normal: (_: unknown, reason: string, message: string) => print({ event: reason, message }),
  warning: (_: unknown, reason: string, message: string) => print({ event: reason, message }),
};

const kubelet = new Kubelet({
  cutoff: (ms) => Date.now() - ms,
  config: {
    name: "n1",
    address,
    dir,
    criSocket: `${dir}/containerd/containerd.sock`,
    cgroupParent,
    clusterDnsDomain: "cluster.local",
    parallelStarts: 8,
    shutdownFile: undefined,
  },
  api: {
    pods: {
      synced: new Promise<void>((resolve) => (listed = resolve)),
      list: () => [...pods.values()],
      get: (_, name) => [...pods.values()].find((pod) => pod.metadata.name === name),
      onChange: (listener) => {
        listeners.push(listener);
        return () => undefined;
      },
    },
    services: { hasSynced: true, list: () => [] },
    nodes: { list: () => [], get: () => node },
    statuses: {
      report: (pod, status) => print({ at: Date.now(), name: pod.metadata.name, status }),
      delete: (uid) => print({ at: Date.now(), removed: uid }),
      remove: async (pod) => {
        pods.delete(pod.metadata.uid!);
        notify({ type: "deleted", key: "", object: pod });
      },
    },
    config: { get: async () => undefined },
    secrets: async (namespace, name) => secrets.get(`${namespace}/${name}`),
    watcher: {
      watch: (_need, _namespace, onChange) => {
        onSettings = onChange;
        return { hasSynced: true, data: settings, stop: () => undefined };
      },
    },
    claims: { volumes: async () => [], volumeOf: unsupported },
    tokens: { get: unsupported },
    runtimes: async (name) => name,
  },
  cri: createCri({ socket: `${dir}/containerd/containerd.sock` }),
  images: {
    includes: () => false,
    names: () => [],
    spare: () => [],
    ids: async () => new Map(),
    wasListed: async () => false,
    hasSynced: true,
    problem: undefined,
    provide: unsupported,
  },
  drainer: { drain: async () => undefined },
  policies: { enforced: async () => undefined },
  ports: { bind: async () => undefined },
  actors: { spawn: (spec) => system.spawn(spec.id.startsWith(`${faultyPod}/`) ? failOnce(spec) : spec) },
  events,
  metrics,
  clock,
  log,
});
const cidr = parseIpv4Cidr(podCidr)!;
const proxy = new ServiceProxy({
  ingress: { applyEndpoints: async () => undefined },
  node: "n1",
  services: { list: () => objects.services },
  slices: { list: () => objects.slices },
  network: () => ({ podCidr: cidr, podCidrs: [cidr], servers: [], nodes: [] }),
  drainer: { applied: () => print({ synced: true }) },
  events,
  metrics,
  clock,
  log,
});
void kubelet.start().then(() => print({ ready: true }));

for await (const line of createInterface({ input: process.stdin })) {
  const command = JSON.parse(line) as Command;
  if (command.op === "setting") {
    settings.set(command.key, Buffer.from(command.value));
    onSettings();
    continue;
  }
  if (command.op === "secret") {
    const { name, namespace } = command.secret.metadata;
    secrets.set(`${namespace}/${name}`, command.secret);
    continue;
  }
  if (command.op === "services") {
    objects = command;
    proxy.requestUpdate();
    continue;
  }
  if (command.op === "listed") {
    listed();
    continue;
  }
  const { pod } = command;
  const uid = pod.metadata.uid!;
  if (command.op === "put") {
    const type = pods.has(uid) ? "modified" : "added";
    pods.set(uid, pod);
    notify({ type, key: "", object: pod });
  } else {
    pods.delete(uid);
    notify({ type: "deleted", key: "", object: pod });
  }
}
process.exit(0);
