import { INGRESSES, type KubeObject, type Pod, SERVICES, type Service, isPodReady, podTemplateOf } from "@trireme/api";
import type { UsageCache } from "@trireme/bus";
import {
  INGRESS_SERVICE,
  type IngressProblem,
  backendServices,
  copyMarkOf,
  managedIngresses,
} from "@trireme/contracts";
import {
  type Evidence,
  type Load,
  type Route,
  type RouteFault,
  type Site,
  applicationNameOf,
  podPortOfSite,
  sitesOf,
} from "@trireme/health";
import type { Informers } from "../../shared/informers.ts";
import { withKind } from "../../shared/ownership.ts";
import type { Prober } from "./prober.ts";

export interface RouteSources {
  readonly caches: Informers;
  readonly usage: Pick<UsageCache, "recentTraffic" | "traffic">;
  readonly prober: Prober;
  readonly evidence: ReadonlyMap<string, Evidence>;
}

/** Returns the routes of a namespace. Those of a project are probed, and others while they have errors. */
export function routesOf(sources: RouteSources, namespace: string, onChange: () => void): Route[] {
  const { caches, evidence, prober, usage } = sources;
  const services = caches.services.list(namespace).map((one) => withKind(SERVICES, one));
  const ingresses = caches.ingresses.list(namespace).map((one) => withKind(INGRESSES, one));
  const sites = sitesOf([...ingresses, ...services]);
  const pods = sites.length === 0 ? [] : caches.pods.list(namespace);
  const templates = [caches.deployments, caches.statefulSets, caches.daemonSets, caches.cronJobs, caches.jobs]
    .flatMap((informer): readonly KubeObject[] => informer.list(namespace))
    .flatMap((one) => podTemplateOf(one) ?? []);
  const hasPods = (site: Site): boolean =>
    [templates, pods].some((all) => all.some((one) => podPortOfSite(site, one) !== undefined));
  const managed = managedIngresses(ingresses, caches.ingressClasses.list());
  const routes = [...Map.groupBy(sites, ({ service }) => service)].flatMap(([service, own]) => {
    const { metadata, spec } = own[0]!.backend ?? {};
    const { selector = {} } = spec ?? {};
    if (metadata === undefined || Object.keys(selector).length === 0) return [];
    const emptyIn = own.some(hasPods) ? undefined : (applicationNameOf(metadata) ?? service);
    const recent = usage.recentTraffic(namespace, service);
    const uids = managed.flatMap((one) => (backendServices(one).includes(service) ? one.metadata.uid! : []));
    return { service, selector, emptyIn, ingresses: uids, recent, traffic: usage.traffic(namespace, service) };
  });
  const isProject = caches.projects.get(namespace, namespace) !== undefined;
  const probed = sites.filter(
    ({ service }) => isProject || routes.some((one) => one.service === service && one.traffic?.errors),
  );
  // A request to a machine that this server cannot reach is no evidence about the pod.
  const mayProbe = (pod: Pod): boolean => isPodReady(pod) && !evidence.get(pod.spec.nodeName ?? "")?.isSilent;
  const reachable = probed.length === 0 ? [] : pods.filter(mayProbe);
  const results = prober.results(namespace, { sites: probed, pods: reachable }, onChange);
  return routes.map((route) => ({ ...route, probes: results.filter(({ service }) => service === route.service) }));
}

/** Returns the demand on the Services of a namespace, including those that only other pods use. */
export function loadsOf(caches: Informers, usage: Pick<UsageCache, "demand">, namespace: string): Load[] {
  return caches.services.list(namespace).flatMap(({ metadata, spec: { selector = {} } }) => {
    const demand = usage.demand(namespace, metadata.name);
    return demand !== undefined && Object.keys(selector).length > 0 ? { selector, ...demand } : [];
  });
}

/** The latest results of the controllers of Ingresses and of load balancers. */
export interface FaultSources {
  readonly ingressFaults: (namespace: string) => readonly (IngressProblem & Pick<RouteFault, "ordered">)[];
  readonly isPending: (service: Service) => boolean;
}

/** Each is compared with each application. */
const MAX_FAULTS = 32;

/** Returns the faults of a namespace's routes. Omits why a port is pending, since that may name another tenant. */
export function routeFaultsOf(caches: Informers, sources: FaultSources, namespace: string): RouteFault[] {
  const { ingressFaults, isPending } = sources;
  // A copy of a project gets no certificates by default.
  if (copyMarkOf(caches.namespaces.get("", namespace)) !== undefined) return [];
  const proxy = caches.services.get(INGRESS_SERVICE.namespace, INGRESS_SERVICE.name);
  const unbound = proxy && isPending(proxy) ? caches.ingresses.list(namespace) : [];
  const faults: { object: KubeObject; message: string; ordered?: string | undefined }[] = [
    ...caches.services
      .list(namespace)
      .filter(isPending)
      .map((one) => ({ object: withKind(SERVICES, one), message: "a published port is not open" })),
    ...managedIngresses(unbound, caches.ingressClasses.list()).map((one) => {
      return { object: withKind(INGRESSES, one), message: "the ports of the ingress proxy are not open" };
    }),
    ...ingressFaults(namespace).map((one) => ({ ...one, object: withKind(INGRESSES, one.ingress) })),
  ];
  return faults.slice(0, MAX_FAULTS).flatMap(({ object, message, ordered }) => {
    const { kind, metadata } = object;
    const services = sitesOf([object]).map(({ service }) => service);
    // An Ingress that only redirects needs no Service.
    if (kind === INGRESSES.kind && services.length === 0) return [];
    const application = applicationNameOf(metadata);
    return { object: `${kind!.toLowerCase()}/${metadata.name}`, message, application, services, ordered };
  });
}
