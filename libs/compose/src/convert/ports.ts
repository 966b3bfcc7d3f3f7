import { type ServicePort, isClusterPort } from "@trireme/api";
import type { PublishedPort } from "../conversion.ts";
import { portRange } from "../load/short-syntax.ts";
import type { Value } from "../value.ts";
import { type Context, type Service, assign } from "./context.ts";
import { wellKnownPorts } from "./images.ts";

export interface Port {
  readonly port: number;
  readonly protocol: string;
}

/** Maximum number of ports in one Service. The limit comes from EndpointSlices. */
export const MAX_PORTS = 100;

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

/** Returns the ports that a service declares, and those of its image if that is a common server. */
export function containerPorts(source: Value): Port[] {
  const exposed = source.list("expose").flatMap((item) => {
    const [range = "", protocol = "tcp"] = item.text.split("/");
    return portRange(item.with(range)).map((port) => ({ port, protocol: protocolOf(item.with(protocol)) }));
  });
  return distinctPorts([...source.list("ports").map(targetOf), ...exposed, ...wellKnownPorts(source).map(tcp)]);
}

/** Adds the Services for the key `ports`. `taken` contains the ports that other services publish. */
export function publishPorts(context: Context, service: Service, taken: readonly PublishedPort[]): PublishedPort[] {
  const { name, note, pod, source } = service;
  const result: PublishedPort[] = [];
  const byType = { LoadBalancer: new Map<string, ServicePort>(), NodePort: new Map<string, ServicePort>() };
  const objects = { LoadBalancer: `${name}-published`, NodePort: `${name}-nodeport` };
  for (const item of source.list("ports")) {
    const { port: target, protocol } = targetOf(item);
    if (result.length === MAX_PORTS) {
      note(
        "ports",
        "ignored",
        `a service publishes at most ${MAX_PORTS} ports; ${target} and later ones are omitted`,
        item,
      );
      break;
    }
    if (!isPublic(context, service, item)) continue;
    const published = publishedPort(context, service, item);
    const holder =
      published && [...taken, ...result].find((one) => one.published === published && one.protocol === protocol);
    if (holder && (holder.service !== pod.name || holder.target !== target)) {
      item.fail(`the service ${holder.service} already publishes port ${published}`, "publish another port");
    }
    const type = published === undefined || isNodePort(published) ? "NodePort" : "LoadBalancer";
    const port = { port: published ?? target, protocol };
    if (byType[type].has(portName(port))) continue;
    const optional = {
      nodePort: type === "NodePort" ? published : undefined,
      appProtocol: item.given("app_protocol")?.text,
    };
    byType[type].set(
      portName(port),
      assign<ServicePort>({ name: portName(port), ...port, targetPort: target }, optional),
    );
    result.push({ service: pod.name, object: objects[type], published, target, protocol, place: item.origin.place });
  }
  for (const type of ["LoadBalancer", "NodePort"] as const) {
    if (byType[type].size === 0) continue;
    // Most cloud load balancers need node ports. Trireme's does not.
    const allocateLoadBalancerNodePorts = type === "LoadBalancer" && !context.isPortable ? false : undefined;
    const spec = {
      type,
      allocateLoadBalancerNodePorts,
      selector: context.selector(pod),
      ports: [...byType[type].values()],
    };
    context.add("Service", objects[type], service, { spec });
  }
  return result;
}

/**
 * Returns whether the port may be published. A port that is bound to one address must not be exposed on all addresses.
 */
function isPublic({ target }: Context, { note, pod }: Service, item: Value): boolean {
  const address = item.given("host_ip")?.text ?? "0.0.0.0";
  if (address === "0.0.0.0" || address === "::") return true;
  const isLoopback = address.startsWith("127.") || address === "::1";
  if (isLoopback && target === "local") return true;
  const reason = `${targetOf(item).port} is bound to ${address}, so it is not published; use port-forward to reach ${pod.name}`;
  note("ports", isLoopback ? "adapted" : "ignored", reason, item);
  return false;
}

function publishedPort({ isPortable }: Context, { note }: Service, item: Value): number | undefined {
  const written = item.given("published");
  const [port = 0, ...more] = written ? portRange(written, 0) : [];
  if (more.length > 0) note("ports", "adapted", `${written?.text}: port ${port} serves all replicas`, item);
  if (port === 0) note("ports", "honoured", `${targetOf(item).port}: the cluster allocates a node port`, item);
  if (!isClusterPort(targetOf(item).protocol, port)) return port || undefined;
  const effect = isPortable ? "it is published only on other clusters" : "the cluster allocates a node port instead";
  note("ports", "adapted", `Trireme's nodes reserve port ${port}; ${effect}`, item);
  return isPortable ? port : undefined;
}
