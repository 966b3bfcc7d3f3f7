/**
 * Decides which objects wait until the pods of a release have passed, and what is applied in their place. A route is a
 * host and path of an Ingress, or a port that a compose file publishes. Pure.
 */
import {
  type Ingress,
  type KubeObject,
  type NetworkPolicy,
  type Pod,
  type Service,
  type ServicePort,
  jsonEqual,
  podTemplateOf,
} from "@trireme/api";
import {
  DEPENDS_ON,
  HOST_IP,
  isRestriction,
  keptPortKey,
  openings,
  parseDependencies,
  parseIngressOptions,
  restrictionsOf,
  targetPortOf,
  templateHashOf,
} from "@trireme/contracts";
import { idOf, ownerOf } from "./members.ts";

interface Route {
  /** The Ingress or the publishing Service. */
  readonly holder: KubeObject;
  /** A host name, or a text such as "port 8080". */
  readonly host: string;
  readonly address: string;
  readonly service: string;
  /** The number or the name of the Service's port. */
  readonly port: number | string;
}

const isIngress = (object: KubeObject): object is Ingress => object.kind === "Ingress";

/** Whether an object is a Service for the key `ports`. No pod and no Ingress refers to it. */
export const isPublishing = ({ kind, metadata }: KubeObject): boolean =>
  kind === "Service" && metadata.annotations?.[HOST_IP] !== undefined;

function routesOf(holder: KubeObject): Route[] {
  if (isPublishing(holder)) {
    return ((holder as Service).spec.ports ?? []).map(({ port, protocol = "TCP" }) => {
      const address = `port ${port}${protocol === "TCP" ? "" : `/${protocol.toLowerCase()}`}`;
      return { holder, host: address, address, service: holder.metadata.name, port };
    });
  }
  return ((isIngress(holder) && holder.spec?.rules) || []).flatMap(({ host = "*", http }) =>
    (http?.paths ?? []).flatMap(({ backend, path = "/" }) => {
      // A plan also describes an object that the API has rejected.
      const service = backend?.service;
      const port = service?.port?.number || service?.port?.name;
      return service && port ? { holder, host, address: host + path, service: service.name, port } : [];
    }),
  );
}

/** Returns the Services to which the routes of `objects` lead, by name. */
export const backendsOf = (objects: readonly KubeObject[]): string[] =>
  objects.flatMap(routesOf).map(({ service }) => service);

const keyOf = ({ address, port, service }: Route): string => [address, service, port].join(" ");

function without(routes: readonly Route[], others: readonly Route[]): Route[] {
  const keys = new Set(others.map(keyOf));
  return routes.filter((one) => !keys.has(keyOf(one)));
}

/** The difference between the members of a project `before` and `after` a release. */
function compare(before: readonly KubeObject[], after: readonly KubeObject[]) {
  const present = before.flatMap(routesOf);
  const next = after.flatMap(routesOf);
  const added = without(next, present);
  const gone = without(present, next);
  const addedAt = new Map(added.map((one) => [one.address, one]));
  // The requests for a removed path go to the shortest one of its host.
  const roots = new Map(next.toSorted((a, b) => b.address.length - a.address.length).map((one) => [one.host, one]));
  const heirOf = ({ address, holder, host }: Route): Route | undefined =>
    addedAt.get(address) ?? (isIngress(holder) ? roots.get(host) : undefined);
  return {
    before,
    after,
    present,
    next,
    added,
    live: new Map(before.map((one) => [idOf(one), one])),
    desired: new Map(after.map((one) => [idOf(one), one])),
    heirOf,
    /** The present routes whose requests get another target. */
    moved: gone.filter(heirOf),
    addedTo: Map.groupBy(added, ({ service }) => service),
    goneFrom: Map.groupBy(gone, ({ service }) => service),
  };
}

type Routing = ReturnType<typeof compare>;

const serviceIn = (objects: ReadonlyMap<string, KubeObject>, name: string) =>
  objects.get(`Service/${name}`) as Service | undefined;

const usesPort = (route: Route, { name, port }: ServicePort): boolean => route.port === port || route.port === name;

const portOf = ({ desired }: Routing, route: Route): ServicePort | undefined =>
  serviceIn(desired, route.service)?.spec.ports?.find((one) => usesPort(route, one));

/** Returns a text that is the same for two holders if they admit the same visitors. It is empty if they admit all. */
function audienceOf({ metadata: { annotations = {} } }: KubeObject): string {
  const { [HOST_IP]: address = "0.0.0.0" } = annotations;
  const restrictions = Object.entries(annotations).filter(([key, text]) => isRestriction(key, text));
  return [...(address === "0.0.0.0" ? [] : [address]), ...restrictions.map(String).toSorted()].join("\n");
}

/**
 * Whether the release changes who may reach an address or a service. No route then waits, because a present one would
 * lead visitors whom the new version excludes to its pods.
 */
function changesAudience({ after, before, next, present }: Routing): boolean {
  if (openings(after.filter(isIngress), before.filter(isIngress)).length > 0) return true;
  const audiences = new Map([...before, ...after].map((one) => [one, audienceOf(one)]));
  const audiencesOf = (routes: readonly Route[]) => new Set(routes.map(({ holder }) => audiences.get(holder)));
  const differsBy = (groupOf: (route: Route) => string | undefined): boolean => {
    const old = Map.groupBy(present, groupOf);
    return [...Map.groupBy(next, groupOf)].some(([key, routes]) => {
      const earlier = old.get(key) ?? routes;
      const all = audiencesOf([...earlier, ...routes]);
      return audiencesOf(earlier).size < all.size || audiencesOf(routes).size < all.size;
    });
  };
  return (
    differsBy(({ address }) => address) ||
    differsBy(({ holder, service }) => (isIngress(holder) ? service : ownerOf(holder)))
  );
}

/** Returns the port that takes over from one that a Service drops, if all routes of the dropped port agree on it. */
function successorOf(routing: Routing, service: string, port: Route["port"]): ServicePort | undefined {
  const { addedTo, goneFrom, heirOf } = routing;
  const heirs = (goneFrom.get(service) ?? [])
    .filter((one) => one.port === port)
    .map((one) => heirOf(one) ?? addedTo.get(service)?.[0]);
  const [first] = heirs;
  const isAgreed = heirs.every((one) => one?.service === service && one.port === first?.port);
  return first && isAgreed ? portOf(routing, first) : undefined;
}

/** Returns the hosts that get another target, and whose present Service would lead to no port of the new pods. */
function strandedRoutes(routing: Routing): Route[] {
  const { desired } = routing;
  const moved = routing.moved.filter(({ holder }) => isIngress(holder));
  const dropped = moved.filter((one) => serviceIn(desired, one.service) && portOf(routing, one) === undefined);
  return [...Map.groupBy(dropped, ({ port, service }) => `${service} ${port}`).values()].flatMap((routes) =>
    successorOf(routing, routes[0]!.service, routes[0]!.port) ? [] : routes,
  );
}

/** Returns the workloads that can keep their old pods until their hosts have moved, since nothing needs the new ones. */
function waitingWorkloads(routing: Routing): KubeObject[] {
  const { after, desired, next } = routing;
  const ownerIn = ({ service }: Route) => serviceIn(desired, service) && ownerOf(serviceIn(desired, service)!);
  const left = new Set(strandedRoutes(routing).map(ownerIn));
  const dependencies = after.flatMap(
    (one) => parseDependencies(podTemplateOf(one)?.metadata?.annotations?.[DEPENDS_ON] ?? "") ?? [],
  );
  const needed = new Set([...next.map(ownerIn), ...dependencies.map(({ service }) => service)]);
  return after.filter(
    ({ apiVersion, metadata: { name } }) => apiVersion === "apps/v1" && left.has(name) && !needed.has(name),
  );
}

function selected(service: Service | undefined, pods: readonly Pod[]): Pod[] {
  const selector = Object.entries(service?.spec.selector ?? {});
  const matches = ({ metadata }: Pod): boolean => selector.every(([key, value]) => metadata.labels?.[key] === value);
  return selector.length === 0 ? [] : pods.filter(matches);
}

/** A new service gets a new host or port at once. No visitor depends on it yet, and other services may need it to start. */
function concernsVisitors({ addedTo, desired, present }: Routing, routes: readonly Route[], pods: readonly Pod[]) {
  const hosts = new Set(present.map(({ host }) => host));
  const isServed = ({ holder, host }: Route): boolean =>
    hosts.has(host) || (isIngress(holder) && (hosts.has("*") || hosts.has(host.replace(/^[^.]+/, "*"))));
  const running = new Set([...addedTo.keys()].filter((name) => selected(serviceIn(desired, name), pods).length > 0));
  return routes.some((one) => isServed(one) || running.has(one.service));
}

const numberOf = ({ port, protocol = "TCP" }: ServicePort): string => `${port}/${protocol}`;
const targetOf = ({ port, targetPort }: ServicePort): number | string => targetPort || port;

/** Returns the ports of a Service for as long as its present routes stay. A published port that is new waits. */
function interimPorts(routing: Routing, service: Service, live: Service): ServicePort[] {
  const { name } = service.metadata;
  const { ports: next = [] } = service.spec;
  const { ports: present = [] } = live.spec;
  const wanted = new Set(next.map(numberOf));
  const targets = new Set(next.map(targetOf));
  const kept = present.flatMap((port) => {
    const route = routing.goneFrom.get(name)?.find((one) => usesPort(one, port));
    if (route === undefined || wanted.has(numberOf(port))) return [];
    const successor = targets.has(targetOf(port)) ? undefined : successorOf(routing, name, route.port);
    return { ...port, targetPort: targetOf(successor ?? port) };
  });
  if (isPublishing(service)) {
    const open = new Set(present.map(numberOf));
    return [...next.filter((port) => open.has(numberOf(port))), ...kept];
  }
  // Each of several ports needs a name of its own. A manifest may have none, or the same for the old and the new port.
  const names = new Set(next.map((port) => port.name));
  const named = (port: ServicePort) => ({ ...port, name: `kept-${numberOf(port).replace("/", "-").toLowerCase()}` });
  if (kept.length === 0) return [...next];
  return [
    ...next.map((port) => (port.name ? port : named(port))),
    ...kept.map((port) => (port.name && !names.has(port.name) ? port : named(port))),
  ];
}

/** Returns a Service on whose routed ports the existing pods keep the ports that they have now. */
function withKeptPorts({ present }: Routing, service: Service, live: Service, pods: readonly Pod[]): Service {
  const routes = present.filter((one) => one.service === service.metadata.name);
  const isOpen = live.spec.type === "LoadBalancer" || live.spec.type === "NodePort";
  const routed = (live.spec.ports ?? []).filter((port) => isOpen || routes.some((one) => usesPort(one, port)));
  const ports = new Map(service.spec.ports?.map((port) => [numberOf(port), port]));
  const templates = new Map(selected(service, selected(live, pods)).map((pod) => [templateHashOf(pod), pod]));
  const entries = [...templates].flatMap(([hash, pod]) =>
    routed.flatMap((old) => {
      const port = ports.get(numberOf(old));
      const target = targetPortOf(live, old, pod);
      if (!hash || !port || !target || target === targetPortOf(service, port, pod)) return [];
      return [[keptPortKey(port, hash), String(target)]];
    }),
  );
  if (entries.length === 0) return service;
  const annotations = { ...service.metadata.annotations, ...Object.fromEntries(entries) };
  return { ...service, metadata: { ...service.metadata, annotations } };
}

/** Returns the policy of a compose service with the rules for the ports that it publishes now. They follow its first rule. */
function withPublishedRules(policy: NetworkPolicy, live: NetworkPolicy): NetworkPolicy {
  const { ingress } = policy.spec;
  const rules = (live.spec.ingress ?? []).slice(1).filter((rule) => !ingress?.some((one) => jsonEqual(one, rule)));
  const kept = rules.filter(({ ports }) => ports !== undefined);
  return ingress && kept.length > 0 ? { ...policy, spec: { ...policy.spec, ingress: [...ingress, ...kept] } } : policy;
}

/**
 * Returns all that decides which requests an object gets. Any change to it waits with the others, since a mix of two
 * versions could open a path that both of them restrict.
 */
function matchingOf(object: KubeObject | undefined): unknown[] {
  const keys = object ? routesOf(object).map(keyOf).toSorted() : [];
  if (object === undefined || !isIngress(object) || keys.length === 0) return keys;
  const pathTypes = object.spec.rules?.flatMap(({ http }) => http?.paths.map(({ pathType }) => pathType) ?? []);
  return [keys, pathTypes, parseIngressOptions(object.metadata.annotations).options];
}

export interface Transition {
  /** The members of the project now, and after the release. */
  readonly before: readonly KubeObject[];
  readonly after: readonly KubeObject[];
  readonly pods: readonly Pod[];
}

/**
 * Returns the objects that cannot have their final form until the pods have passed, by kind and name. The value is the
 * form to apply meanwhile, or undefined for one that stays as it is, or leaves. Its result is the same once that is applied.
 */
export function interimForms({ after, before, pods }: Transition): Map<string, KubeObject | undefined> {
  const routing = compare(before, after);
  const { hosts = [], ports = [] } = Object.groupBy([...routing.added, ...routing.moved], ({ holder }) =>
    isIngress(holder) ? "hosts" : "ports",
  );
  const mayWait = (routes: readonly Route[]) => concernsVisitors(routing, routes, pods) && !changesAudience(routing);
  const keepsHosts = mayWait(hosts);
  const keepsPorts = mayWait(ports);
  const forms = new Map<string, KubeObject | undefined>();
  for (const workload of keepsHosts ? waitingWorkloads(routing) : []) forms.set(idOf(workload), undefined);
  for (const { holder } of routing.present.filter((one) => !routing.desired.has(idOf(one.holder))))
    if (isIngress(holder) ? keepsHosts : keepsPorts) forms.set(idOf(holder), undefined);
  // The members of skipped services are the same objects before and after.
  const applied = after.filter((one) => one !== routing.live.get(idOf(one)));
  for (const object of applied.filter((one) => isIngress(one) || one.kind === "Service")) {
    const live = routing.live.get(idOf(object));
    const keeps = isPublishing(object) ? keepsPorts : keepsHosts;
    if (live === undefined || isIngress(object)) {
      if (keeps && !jsonEqual(matchingOf(live), matchingOf(object))) forms.set(idOf(object), undefined);
      continue;
    }
    const service = object as Service;
    const interim = keeps ? interimPorts(routing, service, live as Service) : undefined;
    const listed = interim?.length ? { ...service, spec: { ...service.spec, ports: interim } } : service;
    const form = withKeptPorts(routing, listed, live as Service, pods);
    if (!jsonEqual(form, service)) forms.set(idOf(service), form);
  }
  for (const service of applied.filter((one) => isPublishing(one) && forms.has(idOf(one)))) {
    const id = `NetworkPolicy/${ownerOf(service)}`;
    const policy = routing.desired.get(id) as NetworkPolicy | undefined;
    const live = routing.live.get(id) as NetworkPolicy | undefined;
    if (policy && live) forms.set(id, withPublishedRules(policy, live));
  }
  return forms;
}

/** An address that gets another target, and fails requests meanwhile. */
export interface Interruption {
  /** The services that have the address before and after the release. */
  readonly from: string | undefined;
  readonly to: string | undefined;
  readonly text: string;
}

/** Returns the changes of routes that {@link interimForms} cannot keep free of downtime. */
export function interruptions(before: readonly KubeObject[], after: readonly KubeObject[]): Interruption[] {
  const routing = compare(before, after);
  const { heirOf, moved } = routing;
  const isImmediate = moved.length > 0 && changesAudience(routing);
  const waiting = waitingWorkloads(routing).map(({ metadata }) => metadata.name);
  const stranded = new Set(strandedRoutes(routing));
  return moved.flatMap((route) => {
    const { address, holder, port, service } = route;
    const from = ownerOf(serviceIn(routing.live, service) ?? holder);
    const line = (why: string) => ({
      from,
      to: ownerOf(heirOf(route)!.holder),
      text: `${address} moves with downtime, because ${why}`,
    });
    if (!isIngress(holder)) return line(`${from} must release it first`);
    if (isImmediate) return line("routes change at once if a release changes who may reach them");
    return stranded.has(route) && !waiting.includes(from ?? "") ? line(`${from} no longer has port ${port}`) : [];
  });
}

/** Orders routes so that none is missing or open for a moment: restricted ones first, and a new holder before the old. */
export function inSwitchOrder(objects: readonly KubeObject[], before: readonly KubeObject[]): KubeObject[] {
  const holders = new Map(objects.flatMap(routesOf).map(({ address, holder }) => [address, idOf(holder)]));
  const handedOver = before.flatMap(routesOf).filter(({ address, holder }) => {
    const next = holders.get(address);
    return next !== undefined && next !== idOf(holder);
  });
  const givers = new Set(handedOver.map(({ holder }) => idOf(holder)));
  const rank = (one: KubeObject): number =>
    2 * Number(restrictionsOf(one.metadata.annotations).length === 0) + Number(givers.has(idOf(one)));
  return objects.toSorted((a, b) => rank(a) - rank(b));
}
