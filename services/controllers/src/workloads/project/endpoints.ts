/** The HTTP endpoints of a project. Without a healthcheck, one that turns to 5xx fails a release. Pure. */
import {
  type Deployment,
  type Ingress,
  type KubeObject,
  type Pod,
  type Service,
  isConditionTrue,
  labelSelectorMatches,
} from "@trireme/api";
import { SERVES_GATE, schemeOf, urlsOf } from "@trireme/extensions";

/** A port of a Service that is published, or that an Ingress routes to. */
export interface Endpoint {
  readonly service: string;
  readonly port: number | string;
  readonly host: string;
  readonly path: string;
}

/** A request to one pod. */
export interface Probe {
  readonly endpoint: Endpoint;
  readonly pod: Pod;
  /** The path of the API that proxies it. */
  readonly path: string;
}

/** `status` is undefined if the pod did not respond in HTTP. */
export interface Response extends Probe {
  readonly status: number | undefined;
}

const MAX_ENDPOINTS = 32;

export function distinctEndpoints(endpoints: readonly Endpoint[]): Endpoint[] {
  const byKey = new Map(endpoints.map((one) => [[one.service, one.port, one.host, one.path].join(), one]));
  return [...byKey.values()].slice(0, MAX_ENDPOINTS);
}

export function publishedEndpoints(members: readonly KubeObject[]): Endpoint[] {
  return distinctEndpoints(
    members.flatMap((object): Endpoint[] => {
      if (object.kind === "Ingress") return routedEndpoints(object as Ingress);
      if (object.kind !== "Service" || urlsOf(object).length === 0) return [];
      const { ports = [] } = (object as Service).spec;
      return ports.map(({ port }) => ({ service: object.metadata.name, port, host: `localhost:${port}`, path: "/" }));
    }),
  );
}

function routedEndpoints({ spec }: Ingress): Endpoint[] {
  return (spec?.rules ?? []).flatMap(({ host = "localhost", http }) =>
    (http?.paths ?? []).flatMap(({ backend: { service }, path = "" }) => {
      const port = service?.port?.number || service?.port?.name;
      // The literal start of the path. Without dots, it cannot leave the proxy's part of the API.
      const prefix = /^(?:\/[\w~-]+)*\/?/.exec(path)![0] || "/";
      return service && port ? { service: service.name, port, host: host.replace("*", "www"), path: prefix } : [];
    }),
  );
}

function selectingService({ service }: Endpoint, labels: Pod["metadata"]["labels"], objects: readonly KubeObject[]) {
  const found = objects.find(({ kind, metadata }) => kind === "Service" && metadata.name === service) as
    | Service
    | undefined;
  const matchLabels = found?.spec.selector;
  return matchLabels && labelSelectorMatches({ matchLabels }, labels) ? found : undefined;
}

export function servedBy(
  workload: KubeObject,
  endpoints: readonly Endpoint[],
  objects: readonly KubeObject[],
): Endpoint[] {
  const labels = (workload as Deployment).spec.template.metadata?.labels;
  return endpoints.filter((one) => selectingService(one, labels, objects));
}

/** Returns the requests for those endpoints that lead to an HTTP port of a pod. */
export function probesFor(pod: Pod, endpoints: readonly Endpoint[], members: readonly KubeObject[]): Probe[] {
  const { labels, name, namespace } = pod.metadata;
  return endpoints.flatMap((endpoint) => {
    const ports = selectingService(endpoint, labels, members)?.spec.ports ?? [];
    const { targetPort, protocol } = ports.find((one) => [one.port, one.name].includes(endpoint.port)) ?? {};
    const declared = pod.spec.containers.flatMap((container) => container.ports ?? []);
    const port =
      typeof targetPort === "string" ? declared.find((one) => one.name === targetPort)?.containerPort : targetPort;
    const scheme = port === undefined ? "" : schemeOf(port, protocol);
    if (!scheme.startsWith("http")) return [];
    return {
      endpoint,
      pod,
      path: `/api/v1/namespaces/${namespace}/pods/${scheme}:${name}:${port}/proxy${endpoint.path}`,
    };
  });
}

export const isUp = ({ metadata, status }: Pod): boolean =>
  metadata.deletionTimestamp === undefined && isConditionTrue(status, "ContainersReady");

/** Whether a pod receives no traffic until this controller admits it. */
export function isGated({ metadata, spec, status }: Pod): boolean {
  const hasGate = spec.readinessGates?.some(({ conditionType }) => conditionType === SERVES_GATE) ?? false;
  return hasGate && metadata.deletionTimestamp === undefined && !isConditionTrue(status, SERVES_GATE);
}
