import { HEALTH_PROBE, INGRESSES, type Pod, SERVICES, isPodReady } from "@trireme/api";
import type { UsageCache } from "@trireme/bus";
import type { Evidence, Route } from "@trireme/health";
import type { Informers } from "../../shared/informers.ts";
import { withKind } from "../../shared/ownership.ts";
import { type Probe, probesFor, publishedEndpoints } from "../../workloads/project/endpoints.ts";
import type { Prober } from "./prober.ts";

/** Maximum number of probed endpoints in a namespace, and of pods for each. */
const MAX = { endpoints: 8, pods: 3 };

export interface RouteSources {
  readonly caches: Informers;
  readonly usage: Pick<UsageCache, "traffic">;
  readonly prober: Prober;
  readonly evidence: ReadonlyMap<string, Evidence>;
}

/** Returns the routes of a namespace. Those of a project are probed, and others while they have errors. */
export function routesOf(sources: RouteSources, namespace: string, onChange: () => void): Route[] {
  const { caches, evidence, prober, usage } = sources;
  const services = caches.services.list(namespace).map((one) => withKind(SERVICES, one));
  const ingresses = caches.ingresses.list(namespace).map((one) => withKind(INGRESSES, one));
  const endpoints = publishedEndpoints([...ingresses, ...services]);
  const routes = [...new Set(endpoints.map(({ service }) => service))].flatMap((service) => {
    const { selector = {} } = caches.services.get(namespace, service)?.spec ?? {};
    return Object.keys(selector).length === 0 ? [] : { service, selector, traffic: usage.traffic(namespace, service) };
  });
  const isProject = caches.projects.get(namespace, namespace) !== undefined;
  const probed = endpoints.filter(
    ({ service }) => isProject || routes.some((one) => one.service === service && one.traffic?.errors),
  );
  // A request to a machine that this server cannot reach is no evidence about the pod.
  const isReachable = ({ spec }: Pod): boolean => !evidence.get(spec.nodeName ?? "")?.isSilent;
  const pods =
    probed.length === 0 ? [] : caches.pods.list(namespace).filter(mayProbe).filter(isReachable).toSorted(byAge);
  const groups = probed
    .map((endpoint) => {
      const own = services.filter(({ metadata }) => metadata.name === endpoint.service);
      const probes: Probe[] = [];
      for (const pod of pods) if (probes.length < MAX.pods) probes.push(...probesFor(pod, [endpoint], own));
      return probes;
    })
    .filter((group) => group.length > 0)
    .slice(0, MAX.endpoints);
  const results = prober.results(namespace, groups, onChange);
  return routes.map((route) => {
    return { ...route, probes: results.filter((_, i) => groups[i]![0]!.endpoint.service === route.service) };
  });
}

function mayProbe(pod: Pod): boolean {
  const { annotations, deletionTimestamp } = pod.metadata;
  return isPodReady(pod) && deletionTimestamp === undefined && annotations?.[HEALTH_PROBE] !== "false";
}

const byAge = ({ metadata: a }: Pod, { metadata: b }: Pod): number =>
  a.creationTimestamp! + a.name < b.creationTimestamp! + b.name ? -1 : 1;
