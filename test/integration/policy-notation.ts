/**
 * Compact notation of NetworkPolicies: `NAMESPACE/POD < PEERS PORTS` for ingress and `>` for egress.
 *
 * - POD: a name, or `*` for all pods of the namespace.
 * - PEERS: `any`, `none`, or a list separated by commas: `/a` (pods of the same namespace), `y/*`, `y/a`, or
 *   `RANGE!EXCEPTION`. The namespace `*` is any.
 * - PORTS: optional list of `tcp:80`, `tcp:80-81`, `tcp:http`, or `udp` for all ports.
 *
 * {@link allows} evaluates the notation itself, independently of the code under test.
 */
import { BlockList } from "node:net";
import type { NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort } from "@trireme/api";

export interface TestPod {
  readonly namespace: string;
  readonly name: string;
  readonly address: string;
  /** Number of the TCP port named `http`. */
  readonly http: number;
}

interface Parsed {
  readonly namespace: string;
  readonly pod: string;
  readonly isIngress: boolean;
  readonly peers: readonly string[];
  readonly ports: readonly string[];
}

function parse(text: string): Parsed {
  const [subject = "", direction, peers = "", ports = ""] = text.split(" ");
  const [namespace = "", pod = ""] = subject.split("/");
  return {
    namespace,
    pod,
    isIngress: direction === "<",
    peers: peers.split(","),
    ports: ports.split(",").filter(Boolean),
  };
}

export function policyOf(text: string): NetworkPolicy {
  const { isIngress, namespace, peers, pod, ports } = parse(text);
  const list = peers[0] === "any" ? {} : { [isIngress ? "from" : "to"]: peers.map(peerOf) };
  const rules = peers[0] === "none" ? [] : [{ ...list, ...(ports.length === 0 ? {} : { ports: ports.map(portOf) }) }];
  return {
    metadata: { name: text, namespace },
    spec: {
      podSelector: pod === "*" ? {} : { matchLabels: { pod } },
      policyTypes: [isIngress ? "Ingress" : "Egress"],
      [isIngress ? "ingress" : "egress"]: rules,
    },
  };
}

const isRange = (peer: string): boolean => /^\d/.test(peer);

function peerOf(peer: string): NetworkPolicyPeer {
  if (isRange(peer)) {
    const [cidr = "", ...except] = peer.split("!");
    return { ipBlock: { cidr, ...(except.length === 0 ? {} : { except }) } };
  }
  const [namespace, pod] = peer.split("/");
  return {
    ...(namespace === "" ? {} : { namespaceSelector: namespace === "*" ? {} : { matchLabels: { ns: namespace! } } }),
    ...(pod === "*" ? {} : { podSelector: { matchExpressions: [{ key: "pod", operator: "In", values: [pod!] }] } }),
  };
}

function portOf(port: string): NetworkPolicyPort {
  const [protocol = "", number] = port.split(":");
  const [first, last] = (number ?? "").split("-");
  return {
    protocol: protocol.toUpperCase(),
    ...(number === undefined ? {} : { port: /^\d/.test(number) ? Number(first) : number }),
    ...(last === undefined ? {} : { endPort: Number(last) }),
  };
}

/** Whether all policies together allow a connection. */
export function allows(texts: readonly string[], client: TestPod, server: TestPod, target: string): boolean {
  if (client === server) return true;
  return [true, false].every((isIngress) => {
    const [subject, peer] = isIngress ? [server, client] : [client, server];
    const own = texts
      .map(parse)
      .filter((one) => one.isIngress === isIngress && one.namespace === subject.namespace)
      .filter(({ pod }) => pod === "*" || pod === subject.name);
    const isAllowed = own.some(
      ({ namespace, peers, ports }) =>
        peers.some((one) => peerMatches(one, namespace, peer)) &&
        (ports.length === 0 || ports.some((port) => portMatches(port, server, target))),
    );
    return own.length === 0 || isAllowed;
  });
}

function peerMatches(text: string, own: string, pod: TestPod): boolean {
  if (text === "any" || text === "none") return text === "any";
  if (isRange(text)) {
    const [range = "", ...except] = text.split("!");
    return isIn(range, pod.address) && !except.some((one) => isIn(one, pod.address));
  }
  const [namespace, name] = text.split("/");
  return (namespace === "*" || pod.namespace === (namespace || own)) && (name === "*" || pod.name === name);
}

function isIn(range: string, address: string): boolean {
  const [network = "", length] = range.split("/");
  const list = new BlockList();
  list.addSubnet(network, Number(length));
  return list.check(address);
}

/** Whether the port expression `text` matches `target`, which has the form `protocol:port`. */
function portMatches(text: string, server: TestPod, target: string): boolean {
  const [protocol, port] = text.split(":");
  const [wanted, number] = target.split(":");
  if (protocol !== wanted) return false;
  if (port === undefined) return true;
  const [first, last = first] = (port === "http" ? String(server.http) : port).split("-");
  return Number(first) <= Number(number) && Number(number) <= Number(last);
}
