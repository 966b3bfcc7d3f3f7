/** The NetworkPolicies that close a project to others, and separate its own networks. */
import { type NetworkPolicy, labelSelectorMatches } from "@trireme/api";
import {
  ADMITS_PUBLISHED,
  DEPENDS_ON,
  ENFORCE_LABEL,
  NAME_LABEL,
  type NodeClient,
  OUTSIDER_RANGE,
  PATRONI_PORT,
  REACHES_PROJECTS,
  STANDBYS_LABEL,
  networkOwners,
} from "@trireme/contracts";
import { dnsLabel, serviceName } from "../names.ts";
import type { Context, Service } from "./context.ts";
import { networkOwner } from "./dependencies.ts";
import { isInternal, networkKeys, networkLabel, networksOf, sharedName, sharedNetworks } from "./networks.ts";
import { type Port, distinctPorts, tcp } from "./ports.ts";
import { isExternal } from "./stored-files.ts";

const DNS_PORTS = [tcp(53), { port: 53, protocol: "UDP" }];
const API_PORTS = [tcp(443), tcp(6443)];
/** All ports but that of Patroni, which only the members of a database may reach. */
const CLIENT_PORTS = [
  { ...tcp(1), endPort: PATRONI_PORT - 1 },
  { ...tcp(PATRONI_PORT + 1), endPort: 65_535 },
];
const NAMESPACE_NAME = "kubernetes.io/metadata.name";
/** The namespaces whose pods may join another project's network with a label. Their users are root on the nodes. */
const TRUSTED = { key: ENFORCE_LABEL, operator: "NotIn", values: ["baseline", "restricted"] };
/** Other clusters may have their DNS elsewhere. */
const CLUSTER_DNS = {
  namespaceSelector: { matchLabels: { [NAMESPACE_NAME]: "kube-system" } },
  podSelector: { matchLabels: { "k8s-app": "kube-dns" } },
};

/** Returns the peer for a client that runs on the nodes. */
export const nodePeer = (name: NodeClient) => ({
  namespaceSelector: { matchLabels: { [NAMESPACE_NAME]: "kube-system" } },
  podSelector: { matchLabels: { [NAME_LABEL]: name } },
});
/** Returns the peers for a load balancer's source ranges. A node checks the ranges before it forwards a client. */
export const rangePeers = (ranges: readonly string[]) =>
  [...ranges, OUTSIDER_RANGE].map((cidr) => ({ ipBlock: { cidr } }));
/** The ingress proxy, which follows only the Ingresses of the project, and clients such as Prometheus. */
const CLUSTER_CLIENTS = [nodePeer("ingress"), { namespaceSelector: { matchLabels: { [REACHES_PROJECTS]: "true" } } }];

/**
 * Adds the service's policy. Other clusters have unknown clients, and get one only if the file's networks need it.
 * `privatePorts` are the container's ports that are published on loopback.
 */
export function addPolicy(
  context: Context,
  service: Service,
  publicPorts: readonly Port[],
  privatePorts: readonly Port[],
): void {
  const networks = [...networksOf(context, service).values()];
  for (const name of sharedNetworks(context, service)) service.pod.labels[networkLabel(name)] = "true";
  const values = separatedFrom(context, service);
  const isSeparated =
    context.owners.some(({ name }) => values.includes(name)) && !networks.some((one) => one && isExternal(one));
  const limitsIngress = isSeparated || !(context.isPortable || hasCustomPolicy(context, service));
  const limitsEgress = isInternal(context, service);
  if (!limitsIngress && !limitsEgress) return;

  // A list of exceptions stays valid for the services that a later or an earlier apply adds.
  const podSelector = values.length > 0 ? { matchExpressions: [{ key: NAME_LABEL, operator: "NotIn", values }] } : {};
  const peers = [{ podSelector }, ...otherProjects(context, service)];
  const ports = service.pod.standbys && CLIENT_PORTS;
  const hasHostPeer = context.owners.some(({ name, pod }) => pod.spec.hostNetwork && !values.includes(name));
  const clients = [...peers, ...CLUSTER_CLIENTS, ...(hasHostPeer ? [nodePeer("host-network")] : [])];
  const ingress: object[] = networks.length > 0 ? [{ from: clients, ports }] : [];
  const egress: object[] =
    networks.length > 0 ? [{ to: peers }, { ...(!context.isPortable && { to: [CLUSTER_DNS] }), ports: DNS_PORTS }] : [];
  if (publicPorts.length > 0) ingress.push({ ports: distinctPorts(publicPorts) });
  if (privatePorts.length > 0) {
    ingress.push({ from: [nodePeer("loopback-relay")], ports: distinctPorts(privatePorts) });
    if (context.target === "local") ingress.push({ from: rangePeers([context.machineRange]), ports });
  }
  if (service.pod.standbys) {
    ingress.push({ from: [{ podSelector: { matchLabels: memberSelector(context, service) } }] });
    egress.push({ ports: [tcp(6443)] });
    if (limitsEgress)
      service.note("networks", "adapted", "the outgoing port 6443 stays open, because standbys need the API");
  }
  if (limitsEgress && context.isPortable && DEPENDS_ON in service.pod.annotations) {
    egress.push({ ports: API_PORTS });
    service.note("networks", "adapted", "outgoing ports 443 and 6443 stay open, because depends_on needs the API");
  }
  context.add("NetworkPolicy", service.name, service, {
    // The pods of a local cluster list their private ports among the published ones.
    annotations: privatePorts.length > 0 ? {} : { [ADMITS_PUBLISHED]: "true" },
    spec: {
      podSelector: { matchLabels: context.selector(service.pod) },
      policyTypes: [...(limitsIngress ? ["Ingress"] : []), ...(limitsEgress ? ["Egress"] : [])],
      ...(limitsIngress && { ingress }),
      ...(limitsEgress && { egress }),
    },
  });
}

const memberSelector = (context: Context, { pod }: Service): Record<string, string> => ({
  ...context.selector(pod),
  [STANDBYS_LABEL]: String(pod.standbys!.count),
});

/** Returns the services that share no network with this one. A kept service loses no connection that it has now. */
function separatedFrom(context: Context, service: Service): string[] {
  const { kept = [], policies = [], workloads = [] } = context.storage ?? {};
  const own = networkKeys(service.source);
  const declared = new Map(context.project.root.entries("services").map(([key, one]) => [serviceName(key), one]));
  const isDeployed = (name: string): boolean => workloads.some(({ metadata }) => metadata.name === name);
  const excludes = (name: string, client: string): boolean => {
    const live = policies.find((one) => isPolicyOf({ name }, one))?.spec.ingress?.[0]?.from?.[0]?.podSelector;
    return live !== undefined && !labelSelectorMatches(live, { [NAME_LABEL]: client });
  };
  const isSeparated = (name: string): boolean => {
    const source = declared.get(name);
    if (source && (networkOwner(source) || networkKeys(source).some((key) => own.includes(key)))) return false;
    if (!kept.includes(name) || !isDeployed(name)) return source !== undefined;
    // The file no longer has the networks of an orphan, but its policy shows their effect.
    return isDeployed(service.name)
      ? excludes(service.name, name)
      : source !== undefined || excludes(name, service.name);
  };
  return [...new Set([...declared.keys(), ...kept])].filter(isSeparated).toSorted();
}

/** Returns the peers on the service's networks in other namespaces. Only an administrator can label a namespace. */
function otherProjects(context: Context, service: Service): object[] {
  return [...networksOf(context, service)].flatMap(([key, definition]) => {
    const name = sharedName(key, definition) ?? `${context.project.composeName}_${key}`.toLowerCase();
    const joined = { matchLabels: { [networkLabel(name)]: "true" } };
    // The pods of the project that defines a network such as `shop_default` have no label for it.
    const values = definition && isExternal(definition) ? networkOwners(name).map((one) => dnsLabel(one)) : [];
    const owners = { matchExpressions: [TRUSTED, { key: NAMESPACE_NAME, operator: "In", values }] };
    return [
      { namespaceSelector: { matchExpressions: [TRUSTED] }, podSelector: joined },
      { namespaceSelector: joined },
      ...(values.length > 0 ? [{ namespaceSelector: owners }] : []),
    ];
  });
}

const isPolicyOf = ({ name }: Pick<Service, "name">, { metadata }: NetworkPolicy): boolean =>
  metadata.name === name && metadata.labels?.[NAME_LABEL] === name;

/** Whether only hand-written policies guard the service. Policies add up, so another one would weaken them. */
function hasCustomPolicy(context: Context, service: Service): boolean {
  const labels = { ...context.selector(service.pod), ...service.pod.labels };
  const guards = (context.storage?.policies ?? []).filter(
    ({ spec }) => spec.policyTypes?.includes("Ingress") && labelSelectorMatches(spec.podSelector ?? {}, labels),
  );
  if (guards.length === 0 || guards.some((one) => isPolicyOf(service, one))) return false;
  const names = guards.map(({ metadata }) => metadata.name).join(", ");
  context.warnings.add(`${service.key} admits the clients of the NetworkPolicy ${names}, not those of its networks`);
  if (service.pod.standbys)
    context.warnings.add(`${names} must admit the members of ${service.key}, and only them to port ${PATRONI_PORT}`);
  return true;
}
