import * as api from "@trireme/api";
import type { Event, KubeObject, Resource } from "@trireme/api";
import { ignoring } from "@trireme/base";
import * as contracts from "@trireme/contracts";
import { type ClusterState, clusterOf } from "@trireme/scheduling";

/** Resources that are read in the object's namespace. */
const LOCAL = {
  pods: api.PODS,
  events: api.EVENTS,
  services: api.SERVICES,
  ingresses: api.INGRESSES,
  slices: api.ENDPOINTSLICES,
  claims: api.PERSISTENTVOLUMECLAIMS,
  deployments: api.DEPLOYMENTS,
  replicaSets: api.REPLICASETS,
  nodes: api.NODES,
  classes: api.STORAGECLASSES,
  reports: api.HEALTHREPORTS,
  autoscalers: api.HORIZONTALPODAUTOSCALERS,
};

/** Resources that are only needed for a Project or a CronJob. */
const MEMBERS = { statefulSets: api.STATEFULSETS, daemonSets: api.DAEMONSETS, jobs: api.JOBS };

/** Resources that the scheduler reads in all namespaces. They are only needed if a pod is unscheduled. */
const GLOBAL = {
  allPods: api.PODS,
  allClaims: api.PERSISTENTVOLUMECLAIMS,
  volumes: api.PERSISTENTVOLUMES,
  csiNodes: api.CSINODES,
  namespaces: api.NAMESPACES,
};

/** Resources that are only needed if the cluster has a CSI driver. */
const CSI = {
  csiNodes: api.CSINODES,
  drivers: api.CSIDRIVERS,
  attachments: api.VOLUMEATTACHMENTS,
  capacities: api.CSISTORAGECAPACITIES,
};

export type Lists<R> = { readonly [K in keyof R]?: R[K] extends Resource<infer T> ? readonly T[] : never };

/** The objects needed for diagnoses in one namespace. A list is undefined if the caller may not read it. */
export interface Facts extends Lists<typeof LOCAL & typeof MEMBERS & typeof GLOBAL & typeof CSI> {
  /** Milliseconds since the epoch. */
  readonly now: number;
  /** The metadata of the Secrets with ACME certificates. */
  readonly secrets?: readonly KubeObject[] | undefined;
  /** The directory URL of the ACME issuer, or "" if the cluster has none. Only read if an Ingress uses ACME. */
  readonly issuer?: string | undefined;
  /** The names of the shared certificates. Read with `issuer`. */
  readonly sharedNames?: readonly string[];
  /** The scheduler's state. Undefined if no pod is unscheduled, or if the caller may not read all that it needs. */
  readonly cluster?: ClusterState | undefined;
}

/** Lists a resource in one namespace, or in all. Only the metadata of Secrets is used. */
export type List = (
  resource: Resource,
  namespace: string | undefined,
  options?: { readonly fieldSelector: string },
) => Promise<readonly KubeObject[]>;

/** Yields to other work if necessary. */
type Pause = () => Promise<void> | undefined;

/**
 * Lists the objects needed for diagnoses in a namespace. Lists nothing if `namespace` is undefined, as for a node.
 * `pause` is called between the steps of work that grows with the cluster. `kinds` are those of the subjects.
 */
export async function gatherFacts(
  list: List,
  namespace: string | undefined,
  now: number,
  { pause, kinds = [] }: { readonly pause?: Pause; readonly kinds?: readonly string[] } = {},
): Promise<Facts> {
  if (namespace === undefined) return { now };
  const needsMembers = kinds.includes("Project") || kinds.includes("CronJob");
  const local: Facts = { now, ...(await listEach(list, needsMembers ? { ...LOCAL, ...MEMBERS } : LOCAL, namespace)) };
  const acme = local.ingresses?.filter(contracts.usesAcme) ?? [];
  const facts = acme.length > 0 ? { ...local, ...(await acmeFacts(list, namespace, acme)) } : local;
  const isUnscheduled = facts.pods?.some((pod) => !pod.spec.nodeName) === true;
  if (!isUnscheduled) {
    // A volume names its node and its backups.
    const hasVolumes = facts.claims?.some(({ spec }) => spec.volumeName) === true;
    return withDrivers(list, {
      ...facts,
      ...(hasVolumes && (await listEach(list, { volumes: GLOBAL.volumes }, undefined))),
    });
  }
  const all = await withDrivers(list, { ...facts, ...(await listEach(list, GLOBAL, undefined)) });
  // Derive `pods` from `allPods` so that they agree: a pod may have been bound between the two requests.
  const pods = all.allPods?.filter(({ metadata }) => metadata.namespace === namespace);
  return pods === undefined ? all : { ...all, pods, cluster: await buildCluster(all, pause) };
}

async function withDrivers(list: List, facts: Facts): Promise<Facts> {
  const { classes = [], pods = [], volumes = [] } = facts;
  const sources = [...volumes.map(({ spec }) => spec), ...pods.flatMap(({ spec }) => spec.volumes ?? [])];
  const isUsed = sources.some(({ csi }) => csi) || classes.some((one) => contracts.isCsiProvisioner(one.provisioner));
  return isUsed ? { ...facts, ...(await listEach(list, CSI, undefined)) } : facts;
}

async function acmeFacts(
  list: List,
  namespace: string,
  ingresses: readonly api.Ingress[],
): Promise<Pick<Facts, "secrets" | "issuer" | "sharedNames">> {
  const byName =
    (names: readonly string[]): List =>
    async (resource, within) => {
      const found: KubeObject[] = [];
      for (const name of new Set(names))
        found.push(...(await list(resource, within, { fieldSelector: `metadata.name=${name}` })));
      return found;
    };
  // No Secret has an invalid name, and it would break the selector.
  const certificates = ingresses
    .flatMap(({ spec }) => spec?.tls ?? [])
    .flatMap(({ secretName = "" }) => (/^[a-z\d.-]+$/.test(secretName) ? secretName : []));
  const { secrets } = await listEach(byName(certificates), { secrets: api.SECRETS }, namespace);
  const { name, namespace: system } = contracts.SETTINGS_CONFIGMAP;
  const { configMaps } = await listEach(byName([name]), { configMaps: api.CONFIGMAPS }, system);
  const settings = contracts.clusterSettings(named(configMaps, name)?.data);
  return {
    secrets: secrets?.map(({ metadata }) => ({ metadata })),
    issuer: configMaps && settings["ingress.acme-directory"],
    sharedNames: settings["ingress.acme-dns-names"],
  };
}

async function buildCluster(facts: Facts, pause: Pause | undefined): Promise<ClusterState | undefined> {
  const { nodes, allPods: pods, allClaims: claims, volumes } = facts;
  if (nodes === undefined || pods === undefined || claims === undefined || volumes === undefined) return undefined;
  const cluster = clusterOf({ ...facts, claims, pods: [] });
  for (const pod of pods) {
    cluster.setPod(pod);
    await pause?.();
  }
  return cluster;
}

export async function listEach<R extends Record<string, Resource>>(
  list: List,
  resources: R,
  namespace: string | undefined,
): Promise<Lists<R>> {
  const facts: Record<string, readonly KubeObject[]> = {};
  for (const [key, resource] of Object.entries(resources)) {
    const items = await ignoring("Forbidden", list(resource, resource.namespaced ? namespace : undefined));
    if (items)
      facts[key] = items.map((item) => (item.kind === resource.kind ? item : { ...item, kind: resource.kind }));
  }
  return facts as Lists<R>;
}

export function named<T extends KubeObject>(
  objects: readonly T[] | undefined,
  name: string | undefined,
): T | undefined {
  return objects?.find(({ metadata }) => metadata.name === name);
}

export function ownedBy<T extends KubeObject>(objects: readonly T[] | undefined, owner: KubeObject): T[] {
  return objects?.filter((object) => api.controllerOf(object)?.uid === owner.metadata.uid) ?? [];
}

/** Returns the time of an event's latest occurrence, in RFC 3339. */
export function timeOf(event: Event): string {
  return event.series?.lastObservedTime ?? event.lastTimestamp ?? event.eventTime ?? "";
}

/** Returns an object's warnings, the latest first. */
export function warningsOf(facts: Facts, { metadata }: KubeObject): Event[] {
  return (facts.events ?? [])
    .filter(({ type, involvedObject }) => type === "Warning" && involvedObject.uid === metadata.uid)
    .toSorted((a, b) => timeOf(a).localeCompare(timeOf(b)))
    .toReversed();
}

/** Returns the message of an object's latest warning whose reason matches. */
export function lastWarning(facts: Facts, object: KubeObject, reasons = /^/): string | undefined {
  return warningsOf(facts, object).find(({ reason = "" }) => reasons.test(reason))?.message;
}
