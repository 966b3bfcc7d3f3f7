import type { Ipv4, Ipv4Cidr, Namespace, NetworkPolicyPeer, Pod, Port } from "@trireme/api";
import { INGRESS_PORTS, type Labels, labelSelectorMatches, parsePort, podSecurityPolicy } from "@trireme/api";
import { type ClusterSettings, ENFORCE_LABEL, type NodeClient, defaultPodSecurity } from "@trireme/contracts";
import { tunnelSource } from "../network/paths.ts";
import { proxySource, relaySource } from "../network/sources.ts";

/** A process on every node that policies select like a pod. */
export interface NodeProcess {
  readonly namespace: string;
  readonly labels: Labels;
  /** Policies refer to a port by `name` or `number`. The process listens on `target`. */
  readonly ports: readonly {
    readonly protocol: "TCP" | "UDP";
    readonly name: string;
    readonly number: number;
    readonly target: number;
  }[];
}

/** Cluster DNS runs on the nodes, not in pods. Policies select it by the usual kube-dns namespace and labels. */
export const DNS: NodeProcess = {
  namespace: "kube-system",
  labels: { "k8s-app": "kube-dns" },
  ports: [
    { protocol: "UDP", name: "dns", number: 53, target: 53 },
    { protocol: "TCP", name: "dns-tcp", number: 53, target: 53 },
  ],
};
/** The ingress proxy also runs on the nodes, and connects to pods on any node. */
export const INGRESS: NodeProcess = {
  namespace: "kube-system",
  labels: { "app.kubernetes.io/name": "ingress" },
  ports: [
    { protocol: "TCP", name: "http", number: 80, target: INGRESS_PORTS.http },
    { protocol: "TCP", name: "https", number: 443, target: INGRESS_PORTS.https },
  ],
};

/** The clients on nodes, each with the address in its node's pod CIDR from which it connects to other nodes. */
export const NODE_CLIENTS: readonly { readonly name: NodeClient; readonly source: (podCidr: Ipv4Cidr) => Ipv4 }[] = [
  { name: "ingress", source: proxySource },
  { name: "loopback-relay", source: relaySource },
  { name: "host-network", source: tunnelSource },
];

/** Labels the namespaces that Pod Security limits with their level, which may be the cluster's default. */
export function withEnforcedLevels(namespaces: readonly Namespace[], settings: ClusterSettings): Namespace[] {
  const defaults = defaultPodSecurity(settings);
  return namespaces.map(({ metadata }) => {
    const { level } = podSecurityPolicy(metadata.labels, defaults).policy.enforce;
    const labels = { ...metadata.labels, ...(level !== "privileged" && { [ENFORCE_LABEL]: level }) };
    return { metadata: { ...metadata, labels } };
  });
}

/** Addresses of pods with the same namespace and labels. A selector is evaluated once for all of them. */
interface Group {
  readonly namespace: string;
  readonly labels: Labels;
  readonly addresses: Ipv4[];
}

const groups = new WeakMap<Pod, string>();

/**
 * Returns a key that pods with the same namespace and labels share. Cached, since each update needs it for all pods.
 */
export function groupOf(pod: Pod): string {
  let group = groups.get(pod);
  if (group === undefined) {
    group = `${pod.metadata.namespace}/${JSON.stringify(pod.metadata.labels)}`;
    groups.set(pod, group);
  }
  return group;
}

/** Resolves NetworkPolicy peers to pod IPs across the cluster. */
export class Peers {
  private readonly groups = new Map<string, Group>();
  private readonly pods: ReadonlyMap<Ipv4, Pod>;
  private readonly namespaces: ReadonlyMap<string, Labels>;
  private ports: ReadonlyMap<string, ReadonlyMap<Port, readonly Ipv4[]>> | undefined;

  constructor(pods: ReadonlyMap<Ipv4, Pod>, namespaces: readonly Namespace[]) {
    this.pods = pods;
    this.namespaces = new Map(namespaces.map(({ metadata }) => [metadata.name, metadata.labels]));
    for (const [address, pod] of pods) {
      const { labels, namespace = "" } = pod.metadata;
      const key = groupOf(pod);
      const group = this.groups.get(key);
      if (group === undefined) this.groups.set(key, { namespace, labels, addresses: [address] });
      else group.addresses.push(address);
    }
  }

  /** Returns the IPs of the pods selected by any of `peers`. `namespace` is the policy's namespace. */
  select(peers: readonly NetworkPolicyPeer[], namespace: string): Ipv4[] {
    return [...this.groups.values()].flatMap((group) =>
      this.isSelected(peers, namespace, group) ? group.addresses : [],
    );
  }

  isSelected(
    peers: readonly NetworkPolicyPeer[],
    namespace: string,
    pod: { readonly namespace: string; readonly labels: Labels },
  ): boolean {
    return peers.some(({ namespaceSelector, podSelector }) => {
      const inNamespace =
        namespaceSelector === undefined
          ? pod.namespace === namespace
          : this.namespaces.has(pod.namespace) &&
            labelSelectorMatches(namespaceSelector, this.namespaces.get(pod.namespace));
      return inNamespace && (podSelector === undefined || labelSelectorMatches(podSelector, pod.labels));
    });
  }

  /** Returns the IPs of the pods that declare this named port, grouped by port number. */
  withPort(name: string, protocol: string): ReadonlyMap<Port, readonly Ipv4[]> {
    this.ports ??= portsOf(this.pods);
    return this.ports.get(`${protocol}/${name}`) ?? new Map();
  }
}

function portsOf(pods: ReadonlyMap<Ipv4, Pod>): Map<string, Map<Port, Ipv4[]>> {
  const out = new Map<string, Map<Port, Ipv4[]>>();
  for (const [address, { spec }] of pods) {
    const ports = [...(spec.containers ?? []), ...(spec.initContainers ?? [])].flatMap((one) => one.ports ?? []);
    for (const { containerPort, name = "", protocol = "TCP" } of ports) {
      const number = parsePort(containerPort);
      if (name === "" || number === undefined) continue;
      const byNumber = out.get(`${protocol}/${name}`) ?? new Map<Port, Ipv4[]>();
      out.set(`${protocol}/${name}`, byNumber);
      const addresses = byNumber.get(number);
      if (addresses === undefined) byNumber.set(number, [address]);
      else addresses.push(address);
    }
  }
  return out;
}
