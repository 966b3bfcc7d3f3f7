import { type Node, type Pod, type Service, internalIpv4, isNodeReady, parseIpv4 } from "@trireme/api";
import { fqdnOf, hostnameOf } from "../model/spec/cri-config.ts";
import {
  ALL_PORTS,
  DNS_ALIASES,
  HOST_GATEWAY,
  NAME_LABEL,
  ONE_OFF,
  POD_FQDN,
  POD_HOSTNAME,
  isComposeService,
} from "@trireme/contracts";

/** Renders a pod's /etc/hosts as kubelet does. `node.hosts` is the node's own file, used for host-network pods. */
export function hostsFile(
  pod: Pod,
  ip: string,
  clusterDomain: string,
  node: { readonly address?: string; readonly hosts?: string } = {},
  services: readonly Service[] = [],
): string {
  const lines = pod.spec.hostNetwork
    ? ["# Kubernetes-managed hosts file (host network).", node.hosts?.trimEnd() ?? ""]
    : [
        "# Kubernetes-managed hosts file.",
        "127.0.0.1\tlocalhost",
        "::1\tlocalhost ip6-localhost ip6-loopback",
        "fe00::0\tip6-localnet",
        "fe00::0\tip6-mcastprefix",
        "fe00::1\tip6-allnodes",
        "fe00::2\tip6-allrouters",
      ];
  const name = hostnameOf(pod);
  // The host name of a compose service is not in the cluster's domain: DNS has no record for it.
  const [short, canonical] = pod.metadata.annotations?.[POD_HOSTNAME]
    ? [name.split(".")[0]!, name]
    : [name, fqdnOf(pod, clusterDomain) ?? name];
  const requested = pod.metadata.annotations?.[POD_FQDN] ?? "";
  const full = isWord(requested) ? requested : canonical;
  if (ip !== "" && !pod.spec.hostNetwork) lines.push(`${ip}\t${[...new Set([full, name, short])].join(" ")}`);
  // The name of a compose service resolves to its Service elsewhere, but a server cannot listen on that address.
  // The pod of `tri run` is a client of its service.
  const isService =
    isComposeService(pod) && !pod.spec.readinessGates?.some(({ conditionType }) => conditionType === ONE_OFF);
  const gateways = pod.metadata.annotations?.[HOST_GATEWAY]?.split(",");
  const aliases = [
    ...(pod.spec.hostAliases ?? []),
    ...(gateways ? [{ ip: node.address ?? "", hostnames: gateways }] : []),
  ];
  const taken = [name, short, "localhost", ...aliases.flatMap(({ hostnames = [] }) => hostnames)];
  for (const own of isService && ip !== "" && !pod.spec.hostNetwork ? ownNames(pod, services) : [])
    if (!taken.includes(own)) lines.push(`${ip}\t${own}`);
  if (aliases.length > 0) lines.push("", "# Entries added by HostAliases.");
  for (const alias of aliases) {
    const words = [alias.ip, ...(alias.hostnames ?? [])];
    if (words.every(isWord)) lines.push(words.join("\t"));
  }
  return `${lines.join("\n")}\n`;
}

/** Returns the names of a pod's compose services, with `container_name` and their aliases. */
function ownNames({ metadata: { labels = {}, namespace }, spec }: Pod, services: readonly Service[]): Set<string> {
  const aliases = services
    .filter((one) => one.metadata.namespace === namespace && one.spec.selector?.[NAME_LABEL] === labels[NAME_LABEL])
    .flatMap(({ metadata: { annotations = {}, name } }) =>
      ALL_PORTS in annotations ? [name, ...(annotations[DNS_ALIASES]?.split(",") ?? [])] : [],
    );
  return new Set([...spec.containers.map(({ name }) => name), ...aliases.filter(isWord)]);
}

/**
 * Returns the nftables rules for the network namespace of a compose pod that forward Docker's resolver address, which
 * configurations of nginx and HAProxy contain, to `server`. They need `route_localnet`, so they also close the pod's
 * loopback to its neighbours (CVE-2020-8558).
 */
export function dockerResolverRules(pod: Pod, server: string): string | undefined {
  if (!isComposeService(pod) || pod.spec.hostNetwork || pod.spec.runtimeClassName) return undefined;
  return `table ip trireme-resolver {
    chain output {
      type nat hook output priority -100;
      ip daddr 127.0.0.11 meta l4proto { tcp, udp } th dport 53 dnat to ${server}
    }
    chain postrouting {
      type nat hook postrouting priority 100;
      ip saddr 127.0.0.0/8 ip daddr ${server} masquerade
    }
    chain prerouting {
      type filter hook prerouting priority raw;
      iif != lo ip daddr 127.0.0.0/8 drop
      iif != lo ip saddr 127.0.0.0/8 drop
    }
  }\n`;
}

/** Whether a string is non-empty printable ASCII without spaces. */
const isWord = (text: string): boolean => /^[!-~]+$/.test(text);

/** Content of a resolv.conf. */
export interface DnsSettings {
  readonly servers: string[];
  readonly searches: string[];
  readonly options: string[];
}

/** Maximum number of nameservers that the libc resolver uses. */
const MAX_SERVERS = 3;

/** Returns a pod's resolver configuration. `host` is the node's resolver configuration. */
export function dnsSettings(
  pod: Pod,
  clusterServers: readonly string[],
  clusterDomain: string,
  host: DnsSettings,
): DnsSettings {
  const policy = pod.spec.dnsPolicy ?? "ClusterFirst";
  const own = pod.spec.dnsConfig;
  const namespace = pod.metadata.namespace ?? "default";
  const added = own?.nameservers?.length ?? 0;
  const cluster: DnsSettings = {
    // Kubernetes has one cluster nameserver, so the fallback only takes a place that the pod leaves free.
    servers: clusterServers.slice(0, Math.max(1, MAX_SERVERS - added)),
    searches: [`${namespace}.svc.${clusterDomain}`, `svc.${clusterDomain}`, clusterDomain],
    options: ["ndots:5"],
  };
  const useHost = policy === "Default" || (policy === "ClusterFirst" && (pod.spec.hostNetwork ?? false));
  const inherited = pod.spec.hostNetwork ? host : reachableFromPods(host, clusterServers);
  const base = policy === "None" ? { servers: [], searches: [], options: [] } : useHost ? inherited : cluster;
  const extra = (own?.options ?? []).map((o) => (o.value === undefined ? (o.name ?? "") : `${o.name}:${o.value}`));
  const named = new Set(extra.map((option) => option.split(":")[0]));
  return {
    servers: [...new Set([...base.servers, ...(own?.nameservers ?? [])])].filter(isWord).slice(0, MAX_SERVERS),
    searches: [...new Set([...base.searches, ...(own?.searches ?? [])])].filter(isWord),
    options: [...base.options.filter((option) => !named.has(option.split(":")[0])), ...extra].filter(isWord),
  };
}

/**
 * Omits the nameservers that pods cannot reach: those on the node's loopback, such as systemd-resolved, and on IPv6.
 * If none is left, pods use the node's DNS server, which forwards to them.
 */
function reachableFromPods(host: DnsSettings, clusterServers: readonly string[]): DnsSettings {
  const servers = host.servers.filter((server) => parseIpv4(server) !== undefined && !/^(127|0)\./.test(server));
  return { ...host, servers: servers.length > 0 ? servers : clusterServers.slice(0, 1) };
}

/** Returns the nameservers for a node's pods: the node itself, then another Ready node as a fallback. Pure. */
export function dnsServersFor(own: string, nodes: readonly Node[]): string[] {
  const others = nodes
    .filter(isNodeReady)
    .flatMap((node) => internalIpv4(node) ?? [])
    .filter((address) => address !== own)
    .toSorted();
  // Pick the next address in sort order, to spread the fallback load across nodes.
  const next = others.find((address) => address > own) ?? others[0];
  return next === undefined ? [own] : [own, next];
}

/** Parses a resolv.conf. */
export function parseResolvConf(text: string): DnsSettings {
  const out: DnsSettings = { servers: [], searches: [], options: [] };
  for (const line of text.split("\n")) {
    const [word, ...rest] = line.trim().split(/\s+/);
    if (word === "nameserver" && rest[0] !== undefined) out.servers.push(rest[0]);
    if (word === "search" || word === "domain") out.searches.splice(0, out.searches.length, ...rest);
    if (word === "options") out.options.push(...rest);
  }
  return out;
}
