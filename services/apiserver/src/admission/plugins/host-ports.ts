import { NAMESPACES, type Resource, SERVICES, type Service } from "@trireme/api";
import { type BoundPort, HOST_IP, boundPortsOf, formatBoundPort, loopbackPortsOf } from "@trireme/contracts";
import { forbidden } from "../../registry/errors.ts";
import { type AdmissionPlugin, isCore } from "../plugin.ts";
import { policyOf } from "./pod-security.ts";
import { settingsOf } from "../settings.ts";

/** Each is a socket of every agent, and a port that the node cannot use for outgoing connections. */
const MAX_LOOPBACK_PORTS = 1000;
const DNS_PORT = 53;

/** Keeps a Service with {@link HOST_IP} from taking the traffic of the nodes and of other namespaces. */
export const hostPorts: AdmissionPlugin = {
  name: "HostPorts",
  appliesTo: ({ object, resource, subresource }) =>
    subresource === undefined && isCore(resource, "services") && object.metadata.annotations?.[HOST_IP] !== undefined,
  validate({ cluster, dryRun, object, old, resource }) {
    const { name, namespace = "" } = object.metadata;
    const service = object as Service;
    const before = old as Service | undefined;
    const { labels } = cluster.get(NAMESPACES as Resource, undefined, namespace)?.metadata ?? {};
    const isTenant = policyOf(settingsOf(cluster), namespace, labels).policy.enforce.level !== "privileged";
    // While the node's resolver restarts, the Service would get its port, and with it the queries of all namespaces.
    if (isTenant && added(hostPortsOf, service, before).some(({ port }) => port === DNS_PORT)) {
      const reason = `a namespace that enforces Pod Security may not publish port ${DNS_PORT} of the nodes`;
      throw forbidden(resource, name, `${reason}; publish another port`);
    }

    const wanted = added(loopbackPortsOf, service, before);
    if (wanted.length === 0) return [];
    const all = [...cluster.list(SERVICES as Resource)] as Service[];
    const own = all.filter(({ metadata }) => metadata.namespace === namespace && metadata.name !== name);
    if ([...own, service].flatMap(loopbackPortsOf).length > MAX_LOOPBACK_PORTS) {
      throw forbidden(resource, name, `a namespace may publish at most ${MAX_LOOPBACK_PORTS} ports on loopback`);
    }
    // Agents give a port to the oldest Service, which could thus take it from its holder. A dry run gets the warning of
    // PortConflicts instead, so that `tri plan` can report all conflicts.
    if (before === undefined || dryRun) return [];
    const foreign = all.filter(({ metadata }) => metadata.namespace !== namespace);
    const held = new Set(foreign.flatMap(loopbackPortsOf).map(formatBoundPort));
    const taken = wanted.map(formatBoundPort).find((port) => held.has(port));
    if (taken === undefined) return [];
    throw forbidden(resource, name, `port ${taken} is already published by another project; publish another port`);
  },
};

const hostPortsOf = (service: Service): BoundPort[] =>
  service.metadata.annotations?.[HOST_IP] === undefined ? [] : boundPortsOf(service);

function added(portsOf: (service: Service) => BoundPort[], service: Service, old: Service | undefined): BoundPort[] {
  const known = new Set(old && portsOf(old).map(formatBoundPort));
  return portsOf(service).filter((port) => !known.has(formatBoundPort(port)));
}
