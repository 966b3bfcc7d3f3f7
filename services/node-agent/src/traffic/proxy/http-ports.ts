/** Selects the ports of Services whose connections from pods may pass the node's haproxy. Pure. */
import { type Ipv4, type Port, type Service, type ServicePort, jsonEqual, parseIpv4, parsePort } from "@trireme/api";
import { ALIAS_OF, HTTP_PORT, selectsPrimary } from "@trireme/contracts";
import { proxiedKey } from "./node-network.ts";
import { byAge } from "./service-rules.ts";

/** Each costs three backends, and an element of a set for each pod of the node. */
const MAX_NAMESPACE_PORTS = 100;

export interface HttpPort {
  readonly key: string;
  readonly clusterIP: Ipv4;
  readonly port: Port;
  /** The port that serves and counts the requests: that of the Service itself, unless it is an alias. */
  readonly backend: { readonly service: Service; readonly port: ServicePort };
}

export function httpPortsOf(services: readonly Service[]): HttpPort[] {
  const annotated = services.filter(({ metadata }) => metadata.annotations?.[HTTP_PORT] !== undefined);
  const namespaces = Map.groupBy(byAge(annotated), ({ metadata }) => metadata.namespace);
  return [...namespaces.values()].flatMap((own) => {
    const ports = own.flatMap((service) => httpPortOf(service) ?? []).slice(0, MAX_NAMESPACE_PORTS);
    return ports.map((one) => ({ ...one, backend: (ports.find((main) => isAlias(one, main)) ?? one).backend }));
  });
}

function httpPortOf(service: Service): HttpPort | undefined {
  const { metadata, spec } = service;
  const clusterIP = parseIpv4(spec.clusterIP);
  const port = parsePort(Number(metadata.annotations?.[HTTP_PORT]));
  const listed = spec.ports?.find((one) => one.port === port && (one.protocol ?? "TCP") === "TCP");
  if (clusterIP === undefined || port === undefined || listed === undefined) return undefined;
  // The policies are checked for the selected pods.
  if (Object.keys(spec.selector ?? {}).length === 0) return undefined;
  // Only the rules of nftables implement these.
  if (spec.sessionAffinity === "ClientIP" || spec.internalTrafficPolicy === "Local" || selectsPrimary(service))
    return undefined;
  return { key: proxiedKey(service, port), clusterIP, port, backend: { service, port: listed } };
}

function isAlias({ backend: alias }: HttpPort, { backend: main }: HttpPort): boolean {
  return (
    alias.service.metadata.annotations?.[ALIAS_OF] === main.service.metadata.name &&
    jsonEqual(alias.service.spec.selector, main.service.spec.selector) &&
    jsonEqual(alias.port, main.port)
  );
}
