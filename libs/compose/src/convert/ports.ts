import { type ServicePort, isUnicastIpv4, parseIpv4 } from "@trireme/api";
import {
  ANY_ADDRESS,
  type BoundPort,
  HOST_IP,
  INGRESS_BINDINGS,
  IPV6_PORTS,
  LOOPBACK,
  formatBoundPort,
  isLoopback,
  isUnavailable,
  overlaps,
} from "@trireme/contracts";
import type { PublishedPort } from "../conversion.ts";
import { MAX_PORTS, portRange } from "../load/short-syntax.ts";
import { checksum, dnsLabel } from "../names.ts";
import type { Value } from "../value.ts";
import { type Context, type Service, assign } from "./context.ts";
import { wellKnownPorts } from "./images.ts";
import { isInternal } from "./networks.ts";
import { balancingOf } from "./proxies/balancing.ts";

export interface Port {
  readonly port: number;
  readonly protocol: string;
}

const ANY_IPV6 = "::";

/** The default range of node ports. A load balancer on the nodes' addresses cannot use it. */
const isNodePort = (port: number): boolean => port >= 30_000 && port <= 32_767;

export const tcp = (port: number): Port => ({ port, protocol: "TCP" });
export const portName = ({ port, protocol }: Port): string => `${protocol.toLowerCase()}-${port}`;
export const distinctPorts = (ports: readonly Port[]): Port[] => [
  ...new Map(ports.map((one) => [portName(one), one])).values(),
];

const protocolOf = (value?: Value): string =>
  value?.with(value.text.toLowerCase()).oneOf("tcp", "udp", "sctp").toUpperCase() ?? "TCP";
export const targetOf = (item: Value): Port => ({
  port: item.require("target").integer(1, 65_535),
  protocol: protocolOf(item.given("protocol")),
});

/** Returns the ports of the keys `ports` and `expose`. */
export function declaredPorts(source: Value): Port[] {
  const exposed = source.list("expose").flatMap((item) => {
    const [range = "", protocol = "tcp"] = item.text.split("/");
    return portRange(item.with(range)).map((port) => ({ port, protocol: protocolOf(item.with(protocol)) }));
  });
  return distinctPorts([...source.list("ports").map(targetOf), ...exposed]);
}

/** Returns the ports that a service declares, and those of its image if that is a common server. */
export const containerPorts = (source: Value): Port[] =>
  distinctPorts([...declaredPorts(source), ...wellKnownPorts(source).map(tcp)]);

/** A published port, and the item of `ports` that requests it. */
export interface Binding extends PublishedPort {
  readonly bound: BoundPort | undefined;
  /** Whether it is bound to a loopback address, which only the machine itself reaches. */
  readonly isPrivate: boolean;
  readonly item: Value;
}

/** Adds the Services for the key `ports`. `taken` contains the ports that other services publish. */
export function publishPorts(context: Context, service: Service, taken: readonly Binding[]): Binding[] {
  const { note, pod, source } = service;
  if (pod.spec.hostNetwork) {
    if (source.get("ports")) note("ports", "honoured", "no effect on the host network, as in compose");
    return [];
  }
  if (source.list("ports").length > 0 && isInternal(context, service)) {
    note("ports", "ignored", "as under Docker, a service publishes ports only on a network that is not internal");
    return [];
  }
  const result: Binding[] = [];
  const onIpv6: { name: string; port: number }[] = [];
  const objects = new Map<string, { address: string; spec: object; ports: Map<string, ServicePort> }>();
  for (const item of source.list("ports")) {
    const { port: target, protocol } = targetOf(item);
    if (result.length === MAX_PORTS) {
      const reason = `a service publishes at most ${MAX_PORTS} ports; ${target} and later ones are omitted`;
      note("ports", "ignored", reason, item);
      break;
    }
    const address = addressOf(context, service, item);
    const published = publishedPort(context, service, item, address);
    const bound = published === undefined ? undefined : { protocol: protocol.toLowerCase(), address, port: published };
    if (bound) checkAvailable(context, service, item, bound);
    const holder = bound && [...taken, ...result].find((one) => one.bound && overlaps(one.bound, bound));
    const isRepeated = holder?.service === pod.name && holder.target === target && holder.bound?.address === address;
    if (holder && !isRepeated)
      item.fail(`the service ${holder.service} already publishes port ${published}`, "publish another port");

    const isPrivate = isLoopback(item.given("host_ip")?.text ?? "");
    const { name, spec } = serviceFor(context, service, address, published, isPrivate);
    const port = { port: published ?? target, protocol };
    if (item.given("host_ip")?.text === ANY_IPV6 && protocol === "TCP") onIpv6.push({ name, port: port.port });
    if (isRepeated) continue;
    const { ports } = objects.get(name) ?? objects.set(name, { address, spec, ports: new Map() }).get(name)!;
    if (ports.has(portName(port))) continue;
    const optional = {
      nodePort: spec.type === "NodePort" ? published : undefined,
      appProtocol: item.given("app_protocol")?.text,
    };
    ports.set(portName(port), assign<ServicePort>({ name: portName(port), ...port, targetPort: target }, optional));
    result.push({
      service: pod.name,
      object: name,
      published,
      target,
      protocol,
      place: item.origin.place,
      bound,
      isPrivate,
      item,
    });
  }
  const balancing = balancingOf(service);
  for (const [name, { address, ports, spec }] of objects) {
    const ipv6 = [...new Set(onIpv6.filter((one) => one.name === name).map(({ port }) => port))].join(",");
    context.add("Service", name, service, {
      annotations: { [HOST_IP]: address, ...(ipv6 !== "" && { [IPV6_PORTS]: ipv6 }), ...balancing.annotations },
      spec: { ...spec, ...balancing.spec, selector: context.trafficSelector(pod), ports: [...ports.values()] },
    });
  }
  return result;
}

/** Returns the Service that publishes a port. Clusters that ignore {@link HOST_IP} do not expose a loopback port. */
function serviceFor(
  { isPortable, machineRange }: Context,
  { name }: Service,
  address: string,
  published: number | undefined,
  isPrivate: boolean,
) {
  if (address !== ANY_ADDRESS) {
    const suffix = address === LOOPBACK ? "loopback" : address.replace("::", "ipv6-");
    const externalIPs = isLoopback(address) ? undefined : [address];
    return { name: dnsLabel(`${name}-${suffix}`), spec: { type: "ClusterIP", externalIPs } };
  }
  if (published === undefined || isNodePort(published)) return { name: `${name}-nodeport`, spec: { type: "NodePort" } };
  // Most cloud load balancers need node ports. Trireme's does not.
  const spec = { type: "LoadBalancer", allocateLoadBalancerNodePorts: isPortable ? undefined : false };
  if (isPrivate) return { name: `${name}-loopback`, spec: { ...spec, loadBalancerSourceRanges: [machineRange] } };
  return { name: `${name}-published`, spec };
}

/** Returns the address of the nodes on which a port is published. */
function addressOf({ isPortable, target }: Context, { note }: Service, item: Value): string {
  const written = item.given("host_ip");
  if (written === undefined || written.text === ANY_ADDRESS) return ANY_ADDRESS;
  const address = written.text;
  if (address === ANY_IPV6) {
    const families = targetOf(item).protocol === "TCP" ? "IPv4 as well as IPv6" : "IPv4 instead of IPv6";
    note("ports", "adapted", `[${ANY_IPV6}]: published over ${families}`, item);
    return ANY_ADDRESS;
  }
  if (isLoopback(address)) {
    // The balancer of a local cluster listens on 127.0.0.1, and connects to the nodes' addresses.
    if (target === "local") return ANY_ADDRESS;
    const reason = `published on ${address} of each node${isPortable ? " of Trireme; elsewhere, use port-forward" : ""}`;
    note("ports", "honoured", reason, item);
    return address;
  }
  const ip = parseIpv4(address);
  if (ip === undefined || !isUnicastIpv4(ip)) written.invalid("an IPv4 address of a node, or omit the address");
  note("ports", "honoured", `published only on ${address}, which a node must have`, item);
  return address;
}

/** Ports for items that name an address but no port: below the node ports, and above those of common servers. */
const CHOSEN_PORTS = { first: 20_000, count: 7000 };

function publishedPort(
  { project }: Context,
  { name, note }: Service,
  item: Value,
  address: string,
): number | undefined {
  const written = item.given("published");
  const [port = 0, ...more] = written ? portRange(written, 0) : [];
  if (more.length > 0) note("ports", "adapted", `${written?.text}: port ${port} serves all replicas`, item);
  if (port !== 0) return port;
  const { port: target } = targetOf(item);
  if (address === ANY_ADDRESS) {
    note("ports", "honoured", `${target}: the cluster allocates a node port`, item);
    return undefined;
  }
  const chosen =
    CHOSEN_PORTS.first + (Number.parseInt(checksum([project.name, name, target]), 16) % CHOSEN_PORTS.count);
  note("ports", "adapted", `${target} is published as ${address}:${chosen}`, item);
  return chosen;
}

function checkAvailable({ isPortable }: Context, { note }: Service, item: Value, bound: BoundPort): void {
  const { address, port } = bound;
  const isOnOneAddress = address !== ANY_ADDRESS && !isLoopback(address);
  if (!isUnavailable(bound) && !(isOnOneAddress && isNodePort(port))) return;
  const reason = `Trireme's nodes reserve port ${formatBoundPort(bound)}`;
  if (isPortable) return note("ports", "adapted", `${reason}; it is published only on other clusters`, item);
  const other = port === 22 ? 2222 : 10_000 + (port % 10_000) + (port >= 10_000 ? 1000 : 0);
  item.fail(reason, `publish another port, such as "${other}:${targetOf(item).port}"`);
}

/** Fails if the project has an Ingress, and also publishes one of the ports on which the nodes serve it. */
export function checkIngressPorts(context: Context, bindings: readonly Binding[]): void {
  const ingress = context.objects().find(({ kind }) => kind === "Ingress");
  if (ingress === undefined || context.isPortable) return;
  const taken = bindings.find(({ bound }) => bound && INGRESS_BINDINGS.some((one) => overlaps(one, bound)));
  taken?.item.fail(
    `port ${taken.published} is needed for the host names of ${ingress.metadata.name}`,
    `publish another port, or give ${taken.service} a host name with x-trireme.host instead`,
  );
}
