/** Reads what a cluster holds of a project's data. */
import {
  type Api,
  CRONJOBS,
  DAEMONSETS,
  DEPLOYMENTS,
  JOBS,
  type KubeObject,
  NAMESPACES,
  NETWORKPOLICIES,
  NODES,
  type NetworkPolicy,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  PODS,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Pod,
  type ProjectFolder,
  type ResourceName,
  SELFSUBJECTACCESSREVIEWS,
  STATEFULSETS,
  type SelfSubjectAccessReview,
} from "@trireme/api";
import { ignoring } from "@trireme/base";
import { type Conversion, type Storage, sharedVolumesOf } from "@trireme/compose";
import {
  PART_OF_LABEL,
  VOLUME_ANNOTATIONS,
  clusterSettings,
  defaultPodSecurity,
  projectFolders,
} from "@trireme/contracts";
import type { Deployed } from "../plan.ts";
import { readSettings } from "../planner.ts";

export const WORKLOAD_RESOURCES = [DEPLOYMENTS, STATEFULSETS, DAEMONSETS, JOBS, CRONJOBS];

/** Returns undefined unless the caller's machine is a node. */
export type FindMachine = (mayCreateVolumes: () => Promise<boolean>) => Promise<Storage["machine"]>;

/** Reads only what the volumes of `draft` need. */
export async function readStorage(
  api: Api,
  { name, volumes }: Conversion,
  { claims, members }: Pick<Deployed, "claims" | "members">,
  findMachine: FindMachine | undefined,
): Promise<Storage> {
  let review: Promise<boolean> | undefined;
  const mayCreateVolumes = (): Promise<boolean> => (review ??= mayCreate(api, PERSISTENTVOLUMES));
  const hasNamedVolumes = volumes.some(({ origin }) => origin && "dockerVolume" in origin);
  const [machine, shared, policies, folders, nodes] = await Promise.all([
    findMachine?.(mayCreateVolumes),
    hasNamedVolumes ? ignoring("Forbidden", readSharedVolumes(api, mayCreateVolumes)) : undefined,
    api.resource<NetworkPolicy>(NETWORKPOLICIES, name).list(),
    readFolders(api, name),
    volumes.length > 0 ? ignoring("Forbidden", api.resource(NODES).list({ limit: 2 })) : undefined,
  ]);
  return {
    machine,
    shared,
    hasOneNode: nodes?.items.length === 1,
    canMountNfs: volumes.some(({ nfs }) => nfs) && (await mayCreateVolumes()),
    claims,
    policies: policies.items,
    folders,
    workloads: WORKLOAD_RESOURCES.flatMap(({ kind }) => members.filter((one) => one.kind === kind)),
  };
}

/** Only administrators share volumes between projects. */
async function readSharedVolumes(api: Api, mayCreateVolumes: () => Promise<boolean>): Promise<Storage["shared"]> {
  const all = async <T extends KubeObject>(resource: ResourceName, labelSelector = "") =>
    (await api.resource<T>(resource).list({ labelSelector })).items;
  const [claims, volumes, pods, namespaces, settings, isAllowed] = await Promise.all([
    all<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, PART_OF_LABEL),
    all<PersistentVolume>(PERSISTENTVOLUMES),
    all<Pod>(PODS, PART_OF_LABEL),
    all(NAMESPACES),
    readSettings(api),
    mayCreateVolumes(),
  ]);
  const defaults = defaultPodSecurity(settings ?? clusterSettings(undefined));
  return isAllowed ? sharedVolumesOf({ claims, volumes, pods, namespaces, defaults }) : [];
}

/** Returns the folders of machines that a project has been given. Empty without the permission. */
export async function readFolders(api: Api, project: string): Promise<ProjectFolder[]> {
  const labelSelector = `${PART_OF_LABEL}=${project}`;
  const list = await ignoring("Forbidden", api.resource<PersistentVolume>(PERSISTENTVOLUMES).list({ labelSelector }));
  return projectFolders(project, list?.items ?? []);
}

/** Whether the caller may create objects of a cluster-scoped resource of the core group. */
export async function mayCreate(api: Api, { resource }: ResourceName): Promise<boolean> {
  const spec = { resourceAttributes: { verb: "create", resource } };
  const reviews = api.resource<SelfSubjectAccessReview>(SELFSUBJECTACCESSREVIEWS);
  return (await reviews.create({ metadata: { name: "" }, spec })).status?.allowed === true;
}

/** A copy gets the files of its own checkout instead of folders, and its volumes have one class whatever the file names. */
export function storageOfCopy(storage: Storage): Storage {
  const { folder, mounts } = VOLUME_ANNOTATIONS;
  const claims = storage.claims
    .filter(({ metadata: { annotations = {} } }) => annotations[folder] === undefined || mounts in annotations)
    .map((claim) => structuredClone(claim));
  for (const { spec } of claims) delete spec.storageClassName;
  return { ...storage, claims, machine: undefined, shared: [], folders: [], canMountNfs: false };
}
