import {
  type Endpoint,
  type EndpointPort,
  type Endpoints,
  type Node,
  type PersistentVolume,
  type Pod,
  type Service,
  controllerOf,
  findCondition,
  isPodTerminal,
  isUnicastIpv4,
  parseIpv4,
} from "@trireme/api";
import {
  LOST_REASONS,
  NODE_SHUT_DOWN,
  ONE_OFF,
  holderOf,
  isComposeService,
  isOutOfService,
  isPodCompleted,
  isPrimary,
  maxLossOf,
  scopeLabelOf,
  targetPortOf,
} from "@trireme/contracts";
import { volumesIn } from "../shared/failover.ts";
import type { Informers } from "../shared/informers.ts";
import { isLost } from "../shared/ownership.ts";
import { type DeploymentOf, decideTraffic, isEndedByNode } from "./release-traffic.ts";
import { type EndpointGroup, podsOf } from "./service-pods.ts";

/** Input to {@link endpointGroups}. */
export interface EndpointSources {
  readonly service: Service;
  /** Pods that the Service selects. */
  readonly pods: readonly Pod[];
  /** Looks up a node in the cache. A node that is not cached yet is treated as ready. */
  readonly nodeOf: (name: string) => Node | undefined;
  /** Looks up the lock of a database in the Service's namespace. */
  readonly lockOf?: (scope: string) => Endpoints | undefined;
  readonly volumesOf?: (pod: Pod) => readonly PersistentVolume[];
  readonly deploymentOf?: DeploymentOf;
  readonly now: number;
}

export function sourcesOf(caches: Informers, service: Service, now: number): EndpointSources {
  return {
    service,
    pods: podsOf(caches, service),
    nodeOf: (name) => caches.nodes.get("", name),
    lockOf: (scope) => caches.endpoints.get(service.metadata.namespace ?? "", scope),
    volumesOf: (pod) => volumesIn(caches, pod),
    deploymentOf(pod) {
      const { namespace = "" } = pod.metadata;
      const set = caches.replicaSets.get(namespace, controllerOf(pod)?.name ?? "");
      return set && caches.deployments.get(namespace, controllerOf(set)?.name ?? "");
    },
    now,
  };
}

export interface ServiceEndpoints {
  readonly groups: readonly EndpointGroup[];
  /** Time until the groups change although their sources do not. */
  readonly changesInMs?: number | undefined;
}

/**
 * Returns a Service's endpoints grouped by resolved target ports. Returns a single empty group if there are no
 * endpoints.
 */
export function endpointGroups(sources: EndpointSources): ServiceEndpoints {
  const { service, pods, nodeOf, now } = sources;
  // Readiness is unknown if the node's agent no longer reports: send traffic elsewhere, if another pod serves.
  const reporting = pods.filter((pod) => !isLost(nodeOf(pod.spec.nodeName ?? "")));
  const { serving, changesInMs } = decideTraffic(reporting, now, sources.deploymentOf);
  const groups = new Map<string, { ports: EndpointPort[]; endpoints: Endpoint[] }>();
  for (const pod of pods) {
    const address = parseIpv4(pod.status?.podIP);
    // Only IPv4 is supported, and the API rejects a slice with an invalid address. Finished pods have no endpoint;
    // terminating ones still serve open connections.
    if (address === undefined || !isUnicastIpv4(address) || isPodTerminal(pod)) continue;
    const ports = portsOf(service, pod);
    if (ports.length === 0 && (service.spec.ports?.length ?? 0) > 0) continue;
    const key = JSON.stringify(ports);
    const group = groups.get(key) ?? { ports, endpoints: [] };
    const isServing = servesByLock(sources, pod) ?? (serving.size > 0 ? serving.has(pod) : isLastResort(sources, pod));
    group.endpoints.push(endpointOf(service, pod, address, nodeOf(pod.spec.nodeName ?? ""), isServing));
    groups.set(key, group);
  }
  return { groups: groups.size === 0 ? [{ ports: [], endpoints: [] }] : [...groups.values()], changesInMs };
}

/**
 * Whether a pod was ready, and has only missed the heartbeats of its node, which may be busy. The proxies skip the pod
 * if that node's kernel does not respond either.
 */
function isLastResort({ nodeOf, volumesOf }: EndpointSources, pod: Pod): boolean {
  const { status, reason } = findCondition(pod.status, "Ready") ?? {};
  const wasReady = (status === "True" || reason === LOST_REASONS.ready) && !isPodCompleted(pod);
  const node = nodeOf(pod.spec.nodeName ?? "");
  if (!wasReady || node === undefined || isOutOfService(node)) return false;
  const ofNode = findCondition(node.status, "Ready");
  // A node that reports again may have rebooted, and given the address to another pod.
  if (ofNode?.status !== "Unknown" || ofNode.reason === NODE_SHUT_DOWN) return false;
  // The data of these pods continues on another node, so their reads may be stale and their writes discarded.
  return scopeLabelOf(pod) === undefined && !volumesOf?.(pod).some((volume) => maxLossOf(volume) !== undefined);
}

/**
 * Returns whether a member of a database serves, or undefined if that depends on its readiness. A new primary does not
 * wait for its probe. A primary that renews its lock serves even if its node's agent is silent, since no standby
 * replaces it.
 */
function servesByLock({ lockOf, nodeOf }: EndpointSources, pod: Pod): boolean | undefined {
  const scope = scopeLabelOf(pod);
  if (scope === undefined) return undefined;
  const lock = lockOf?.(scope);
  // Its generation has ended.
  if (lock === undefined) return false;
  // A primary refuses connections from its stop signal on, and releases its lock only afterwards.
  if (isEndedByNode(pod)) return false;
  if (!isPrimary(pod)) return undefined;
  const node = nodeOf(pod.spec.nodeName ?? "");
  const isAlive = !isLost(node) || Number(lock.metadata.resourceVersion) > Number(node!.metadata.resourceVersion);
  return isAlive && holderOf(lock) === pod.metadata.name;
}

function portsOf(service: Service, pod: Pod): EndpointPort[] {
  const ports: EndpointPort[] = [];
  for (const port of service.spec.ports ?? []) {
    const protocol = port.protocol ?? "TCP";
    const number = targetPortOf(service, port, pod);
    if (number === undefined) continue;
    ports.push({
      name: port.name ?? "",
      protocol,
      port: number,
      ...(port.appProtocol === undefined ? {} : { appProtocol: port.appProtocol }),
    });
  }
  return ports;
}

function endpointOf(service: Service, pod: Pod, address: string, node: Node | undefined, serving: boolean): Endpoint {
  const { name, namespace, uid } = pod.metadata;
  const terminating = pod.metadata.deletionTimestamp !== undefined;
  // A pod of `tri run` is published only by its own Services.
  const isGuest = pod.metadata.labels?.[ONE_OFF] !== undefined && service.spec.selector?.[ONE_OFF] === undefined;
  // Docker's DNS has the containers that are starting, but not those of a lost machine.
  const isGone = isLost(node) && isComposeService(pod);
  const ready = (service.spec.publishNotReadyAddresses === true && !isGuest && !isGone) || (serving && !terminating);
  const zone = node?.metadata.labels?.["topology.kubernetes.io/zone"];
  return {
    addresses: [address],
    conditions: { ready, serving, terminating },
    targetRef: {
      kind: "Pod",
      name,
      ...(namespace === undefined ? {} : { namespace }),
      ...(uid === undefined ? {} : { uid }),
    },
    ...(pod.spec.nodeName === undefined ? {} : { nodeName: pod.spec.nodeName }),
    ...(zone === undefined ? {} : { zone }),
    ...(hasHostname(service, pod) ? { hostname: pod.spec.hostname! } : {}),
    ...(ready ? hintsOf(service, pod.spec.nodeName, zone) : {}),
  };
}

/** Returns the endpoint's topology hints for the Service's `trafficDistribution`. */
function hintsOf({ spec }: Service, node: string | undefined, zone: string | undefined): Pick<Endpoint, "hints"> {
  const forZones = zone === undefined ? {} : { forZones: [{ name: zone }] };
  switch (spec.trafficDistribution) {
    case "PreferClose":
    case "PreferSameZone":
      return zone === undefined ? {} : { hints: forZones };
    case "PreferSameNode":
      return node === undefined ? {} : { hints: { ...forZones, forNodes: [{ name: node }] } };
    default:
      return {};
  }
}

function hasHostname(service: Service, pod: Pod): boolean {
  return (pod.spec.hostname ?? "") !== "" && pod.spec.subdomain === service.metadata.name;
}
