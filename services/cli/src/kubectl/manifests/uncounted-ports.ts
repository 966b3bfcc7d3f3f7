import { type Ingress, type KubeObject, type Service, jsonEqual } from "@trireme/api";
import { HOST_IP, NAME_LABEL, backendServices, schemeOf } from "@trireme/contracts";

/** Of further services, only the number is shown. */
const MAX_NAMES = 3;

/**
 * Returns a note on the compose services that publish an HTTP port and have no host name. Their requests do not pass
 * the ingress proxy, so health cannot judge them. `objects` include the Services and Ingresses of the projects.
 */
export function uncountedPortsNote(objects: readonly KubeObject[]): string | undefined {
  const names = [...Map.groupBy(objects, ({ metadata }) => metadata.namespace)].flatMap(([project, own]) =>
    [...new Set(uncountedServices(own))].map((name) => `${project}/${name}`),
  );
  if (names.length === 0) return undefined;
  const more = names.length > MAX_NAMES ? ` and ${names.length - MAX_NAMES} more` : "";
  const list = names.slice(0, MAX_NAMES).join(", ") + more;
  return `note: failed requests to the published ports of ${list} are not counted or logged, unlike those to an x-trireme.host`;
}

function uncountedServices(objects: readonly KubeObject[]): string[] {
  const services = objects.filter(({ kind }) => kind === "Service") as Service[];
  const backends = objects.flatMap((one) => (one.kind === "Ingress" ? backendServices(one as Ingress) : []));
  const routed = services.filter(({ metadata }) => backends.includes(metadata.name));
  return services
    .filter((one) => publishesHttp(one) && !routed.some(({ spec }) => jsonEqual(spec.selector, one.spec.selector)))
    .map(({ metadata }) => metadata.labels?.[NAME_LABEL] ?? metadata.name);
}

/** Each Service for the `ports` of a compose file has the annotation, also if it is bound to one address. */
function publishesHttp({ metadata, spec: { ports = [] } }: Service): boolean {
  const schemes = ports.map(({ port, protocol, targetPort }) => schemeOf(Number(targetPort) || port, protocol));
  return metadata.annotations?.[HOST_IP] !== undefined && schemes.some((scheme) => scheme.startsWith("http"));
}
