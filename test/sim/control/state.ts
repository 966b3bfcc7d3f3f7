import * as api from "@trireme/api";
import { type KubeObject, type Pod, controllerOf, isPodReady, isPodTerminal } from "@trireme/api";
import type { SimulatedCluster } from "@trireme/simulator";

export const NAMESPACE = "app";

/** The resources that scenarios change. */
export const OBSERVED = {
  namespaces: api.NAMESPACES,
  nodes: api.NODES,
  pods: api.PODS,
  deployments: api.DEPLOYMENTS,
  replicaSets: api.REPLICASETS,
  statefulSets: api.STATEFULSETS,
  daemonSets: api.DAEMONSETS,
  revisions: api.CONTROLLERREVISIONS,
  jobs: api.JOBS,
  budgets: api.PODDISRUPTIONBUDGETS,
  claims: api.PERSISTENTVOLUMECLAIMS,
  volumes: api.PERSISTENTVOLUMES,
  attachments: api.VOLUMEATTACHMENTS,
  services: api.SERVICES,
  slices: api.ENDPOINTSLICES,
};

/** The objects of the scenario at one revision. */
export type State = {
  readonly [K in keyof typeof OBSERVED]: (typeof OBSERVED)[K] extends api.Resource<infer T> ? readonly T[] : never;
};

export function objectsOf(cluster: SimulatedCluster, resource: api.Resource): KubeObject[] {
  return cluster.api.objects(resource).filter(({ metadata }) => (metadata.namespace ?? NAMESPACE) === NAMESPACE);
}

export const isActive = (pod: Pod): boolean => pod.metadata.deletionTimestamp === undefined && !isPodTerminal(pod);
export const isServing = (pod: Pod): boolean => isActive(pod) && isPodReady(pod);
export const appOf = ({ metadata }: KubeObject): string | undefined => metadata.labels?.["app"];
export const imageOf = ({ spec }: api.PodTemplateSpec): string | undefined => spec?.containers?.[0]?.image;

/**
 * Describes a state without the parts that may depend on timing: generated names, placements, timestamps, old revisions
 * and failed attempts of Jobs.
 */
export function normalize(state: State): string[] {
  const line = (object: KubeObject, ...facts: unknown[]): string => {
    const { name, deletionTimestamp, finalizers = [], generateName } = object.metadata;
    const owner = controllerOf(object)?.kind;
    const isGenerated = generateName !== undefined || object.kind === "EndpointSlice";
    const common = [object.kind, isGenerated ? appOf(object) : name, owner, deletionTimestamp && "terminating"];
    return [...common, ...finalizers, JSON.stringify(facts)].filter(Boolean).join(" ");
  };
  const counts = (object: KubeObject & { status?: object }): string => {
    const { observedGeneration, failed: _, ...status } = (object.status ?? {}) as Record<string, unknown>;
    const numbers = Object.entries(status).filter(([, value]) => typeof value === "number" && value > 0);
    const isBehind = observedGeneration !== undefined && observedGeneration !== object.metadata.generation;
    return line(object, isBehind, ...numbers.map((entry) => entry.join("=")).sort());
  };
  const serving = new Set(state.pods.filter(isServing).map(({ status }) => status?.podIP));
  const isScheduled = ({ status }: Pod) => status?.conditions?.find(({ type }) => type === "PodScheduled")?.status;
  return [
    ...[...state.namespaces, ...state.services].map((one) => line(one)),
    ...state.nodes.map((node) => line(node, api.isNodeReady(node), node.spec?.taints?.map(({ key }) => key) ?? [])),
    ...state.pods
      .filter((pod) => appOf(pod) !== "batch" || isActive(pod) || pod.metadata.finalizers?.length)
      .map((pod) => line(pod, imageOf(pod), pod.status?.phase, isScheduled(pod), isPodReady(pod))),
    ...[...state.deployments, ...state.statefulSets, ...state.daemonSets, ...state.jobs, ...state.budgets].map(counts),
    ...state.replicaSets.filter(({ spec }) => spec.replicas !== 0).map(counts),
    ...state.jobs.map((job) => line(job, job.status?.completionTime !== undefined)),
    ...state.claims.map((claim) => line(claim, claim.status?.phase)),
    ...state.slices.flatMap((slice) =>
      (slice.endpoints ?? []).map((one) => line(slice, one.conditions?.ready, serving.has(one.addresses[0]))),
    ),
  ].sort();
}

/** Returns the objects whose state does not match their spec. Used for the fault-free run, which has no reference. */
export function unmetSpecs(state: State): string[] {
  const { deployments, statefulSets, daemonSets, jobs, nodes, pods, slices } = state;
  const all = Object.values<readonly KubeObject[]>(state).flat();
  // Ignore volumes, because the simulated agents do not delete them.
  const terminating = all.filter(({ kind, metadata }) => metadata.deletionTimestamp && kind !== "PersistentVolume");
  const unmet = [...deployments, ...statefulSets, ...daemonSets].filter(({ metadata, spec }) => {
    const own = pods.filter((pod) => appOf(pod) === metadata.name);
    const desired = "replicas" in spec ? spec.replicas : nodes.length;
    const isCurrent = (pod: Pod): boolean =>
      imageOf(pod) === imageOf(spec.template) && (isServing(pod) || (metadata.name === "large" && !pod.spec.nodeName));
    return own.length !== desired || !own.every(isCurrent);
  });
  const running = jobs.filter(({ status }) => status?.completionTime === undefined);
  const addresses = new Set(pods.map(({ status }) => status?.podIP));
  const outdated = slices.filter(({ endpoints }) => endpoints?.some((one) => !addresses.has(one.addresses[0])));
  return [...unmet, ...running, ...outdated, ...terminating].map(({ kind, metadata }) => `${kind} ${metadata.name}`);
}
