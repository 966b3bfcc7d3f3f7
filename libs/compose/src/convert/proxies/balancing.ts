/** How the nodes distribute the connections and requests of a service among its pods. */
import { EXPECTED_PODS, LOAD_BALANCING, REQUESTS_PER_POD } from "@trireme/contracts";
import type { Value } from "../../value.ts";
import type { Context, Service } from "../context.ts";

const AUTOSCALE = "x-trireme.autoscale";

/** Returns the key that selects a service's balancing, and its fields in a Service. `even` and `sticky` have no key. */
export function balancingOf({ source }: Service): {
  key?: string;
  annotations?: Record<string, string>;
  spec?: object;
} {
  const key = source.given("x-trireme.balancing") ? "x-trireme.balancing" : "labels";
  const labels = [...source.entries("labels"), ...source.entries("deploy.labels")];
  const given = source.given("x-trireme.balancing") ?? labels.find(([name]) => name === LOAD_BALANCING)?.[1];
  const choice = given?.oneOf("even", "closest", "least-busy", "sticky");
  if (choice === "closest") return { key, spec: { trafficDistribution: "PreferSameNode" } };
  if (choice === "even") return { annotations: { [LOAD_BALANCING]: choice } };
  return choice === "least-busy" ? { key, annotations: { [LOAD_BALANCING]: choice } } : {};
}

/** Returns the annotations by which the proxies prepare for the autoscaler of the service's pod. */
export function scalingAnnotations({ owners }: Context, service: Service): Record<string, string> {
  const { source } = owners.find(({ pod }) => pod === service.pod) ?? service;
  const max = source.given(`${AUTOSCALE}.max`)?.integer(1);
  const concurrent = source.given(`${AUTOSCALE}.concurrent_requests`)?.integer(1);
  return {
    ...(max !== undefined && { [EXPECTED_PODS]: String(max) }),
    ...(concurrent !== undefined && { [REQUESTS_PER_POD]: String(concurrent) }),
  };
}

const requestTargetOf = ({ source }: Service): Value | undefined =>
  source.given(`${AUTOSCALE}.requests_per_second`) ?? source.given(`${AUTOSCALE}.concurrent_requests`);

const isLeastBusy = (service: Service): boolean => balancingOf(service).annotations?.[LOAD_BALANCING] === "least-busy";

/** Whether the service has a key that acts on each request, also inside the cluster. */
export const needsHttpPort = (service: Service): boolean =>
  requestTargetOf(service) !== undefined || isLeastBusy(service);

/**
 * Returns the port whose requests pass the nodes' proxies, if a key needs one. `declared` are the service's TCP ports.
 * Fails if an autoscaler would see no request.
 */
export function httpPortOf(
  context: Context,
  service: Service,
  declared: readonly number[],
  isHeadless: boolean,
): number | undefined {
  if (!needsHttpPort(service) || service.pod.standbys !== undefined) return undefined;
  const { note, pod, routed, source } = service;
  const target = requestTargetOf(service);
  const isRouted = [...context.services.values()].some((one) => one.pod === pod && one.routed.length > 0);
  if (isHeadless) {
    if (!isRouted)
      target?.fail("the service's name resolves to its pods, so its requests are not counted", "add x-trireme.host");
    return undefined;
  }
  const candidates = new Set(routed.length > 0 ? routed : declared);
  const port =
    source.given("x-trireme.port")?.integer(1, 65_535) ?? (candidates.size === 1 ? [...candidates][0] : undefined);
  if (port !== undefined) return port;
  if (!isRouted) target?.fail("the port of the requests is unknown", "add x-trireme.port");
  const reason = "inside the cluster, because the port of the requests is unknown; add x-trireme.port";
  note(target ? AUTOSCALE : balancingOf(service).key!, "ignored", reason);
  return undefined;
}

/** Reports that the clients of a published port are neither counted nor balanced by their requests. */
export function notePublished(service: Service): void {
  const key = requestTargetOf(service) ? AUTOSCALE : balancingOf(service).key!;
  const reason = "on the published ports, which bypass the proxy; replace ports with expose and x-trireme.host";
  service.note(key, "ignored", reason);
}
