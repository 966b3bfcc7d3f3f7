/** The writes that precede a release, because they need the caller's rights. */
import {
  type Api,
  HOSTNAME_LABEL,
  type KubeObject,
  NAMESPACES,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  type PersistentVolumeClaim,
} from "@trireme/api";
import { hasCode, ignoring } from "@trireme/base";
import { type NodeFolder, type ProjectVersion, folderModeChanges } from "@trireme/compose";
import { ENFORCE_LABEL, EXCLUSIVE_FOLDER, PART_OF_LABEL, READ_ONLY_FOLDER, type RealPath } from "@trireme/contracts";
import { listMembers } from "../planner.ts";
import { markSavedFolders } from "./folder-backups.ts";
import { type Volumes, checkFolderOwners, markExclusiveFolders } from "./folder-owners.ts";
import { WORKLOAD_RESOURCES, mayCreate, readFolders } from "./storage.ts";

type Note = (text: string) => void;

/**
 * Creates the namespace and the new volumes of a plan. `create` applies its new objects of one kind. Returns the
 * PersistentVolumes of the folders that become read-only once the release has replaced their writers.
 */
export async function createVolumes(
  api: Api,
  {
    version,
    conversion,
  }: { readonly version: Pick<ProjectVersion, "name" | "objects">; readonly conversion?: Volumes },
  create: (kind: "Namespace" | "PersistentVolumeClaim") => Promise<unknown>,
  note: Note,
  realPath: RealPath = (path) => path,
): Promise<string[]> {
  const own = conversion ?? { ...version, volumes: [] };
  await create("Namespace");
  const created = await createFolderVolumes(api, own);
  // This check follows the writes, so that at least one of two concurrent applies sees the volumes of the other.
  await checkFolderOwners(api, own, realPath).catch(async (thrown: unknown) => {
    for (const name of created) await ignoring("NotFound", api.resource(PERSISTENTVOLUMES).delete(name));
    throw thrown;
  });
  if (own.volumes.some(({ folder }) => folder?.isNew)) await warnOfNestedFolders(api, own.name, note);
  const readOnly = await setFolderModes(api, own, note);
  await markExclusiveFolders(api, own);
  await createNfsVolumes(api, own);
  await create("PersistentVolumeClaim");
  // A service that is not applied may be the one that writes a folder.
  await markSavedFolders(api, { ...own, objects: version.objects }, readOnly);
  return readOnly;
}

/**
 * Creates a PersistentVolume for each new claim that is a folder of a node. The paths come from the caller's
 * file, never from the history or from annotations, which the users of the namespace can write. Returns their names.
 */
async function createFolderVolumes(api: Api, { name, objects, volumes }: Volumes): Promise<string[]> {
  const persistentVolumes = api.resource<PersistentVolume>(PERSISTENTVOLUMES);
  const created: string[] = [];
  for (const { claim, folder, isReadOnly } of volumes) {
    if (!folder?.isNew) continue;
    const object = objects.find(({ kind, metadata }) => kind === "PersistentVolumeClaim" && metadata.name === claim);
    const volume = folderVolume(name, object as PersistentVolumeClaim, folder);
    if (isReadOnly) volume.metadata.annotations = { [READ_ONLY_FOLDER]: "true" };
    await persistentVolumes.create(volume).catch((thrown: unknown) => {
      if (!hasCode(thrown, "AlreadyExists")) throw thrown;
      // The name contains the path, so this volume was released by an earlier claim for the same folder.
      // Admission must judge the new use of the folder, and not the earlier one.
      const annotations = { [EXCLUSIVE_FOLDER]: null, [READ_ONLY_FOLDER]: isReadOnly ? "true" : null };
      const body = { metadata: { annotations }, spec: { claimRef: { uid: null, resourceVersion: null } } };
      return persistentVolumes.patch(volume.metadata.name, { type: "merge", body });
    });
    created.push(volume.metadata.name);
  }
  return created;
}

/** Creates or updates the PersistentVolumes of NFS exports. Does nothing if the caller may not create volumes. */
async function createNfsVolumes(api: Api, { volumes }: Volumes): Promise<void> {
  const wanted = volumes.flatMap(({ nfs }) => nfs ?? []);
  if (wanted.length === 0 || !(await mayCreate(api, PERSISTENTVOLUMES))) return;
  const persistentVolumes = api.resource<PersistentVolume>(PERSISTENTVOLUMES);
  for (const { metadata, spec } of wanted) {
    const live = await ignoring("NotFound", persistentVolumes.get(metadata.name));
    // Without the UID of a deleted claim, a released volume binds again.
    const claimRef = live?.status?.phase === "Bound" ? live.spec.claimRef! : spec.claimRef!;
    await (live
      ? persistentVolumes.update({ ...live, spec: { ...live.spec, ...spec, claimRef } })
      : persistentVolumes.create({ metadata, spec }));
  }
}

/** Gives the folders the modes of the file. Returns the volumes of those that must stay writable for now. */
async function setFolderModes(api: Api, { name, volumes }: Volumes, note: Note): Promise<string[]> {
  if (!volumes.some(({ folder }) => folder)) return [];
  const [folders, workloads] = await Promise.all([readFolders(api, name), listMembers(api, name, WORKLOAD_RESOURCES)]);
  const changes = folderModeChanges(volumes, folders, workloads);
  for (const { path, readOnly, volumeName, writer } of changes) {
    const body = { metadata: { annotations: { [READ_ONLY_FOLDER]: readOnly ? "true" : null } } };
    if (writer !== undefined) note(`${path} stays writable until ${writer} mounts it read-only`);
    else await api.resource<PersistentVolume>(PERSISTENTVOLUMES).patch(volumeName, { type: "merge", body });
  }
  return changes.flatMap(({ volumeName, writer }) => (writer === undefined ? [] : volumeName));
}

/** Nodes neither delete, chown nor limit a hostPath volume. They create a missing folder, as Docker does. */
function folderVolume(
  project: string,
  { metadata, spec }: PersistentVolumeClaim,
  { isBorrowed, node, path }: NodeFolder,
): PersistentVolume {
  const matchExpressions = [{ key: HOSTNAME_LABEL, operator: "In", values: [node ?? ""] }];
  return {
    metadata: {
      name: spec.volumeName!,
      labels: { [PART_OF_LABEL]: project, ...(node !== undefined && { [HOSTNAME_LABEL]: node }) },
    },
    spec: {
      accessModes: spec.accessModes!,
      capacity: spec.resources!.requests!,
      claimRef: { apiVersion: "v1", kind: "PersistentVolumeClaim", namespace: project, name: metadata.name },
      persistentVolumeReclaimPolicy: "Retain",
      hostPath: { path, ...(isBorrowed && { type: "Directory" }) },
      ...(node !== undefined && { nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } } }),
    },
  };
}

/** Describes the mounted paths within another one. A user may write to any claim, and so leave a link there. Pure. */
export function nestedFolders(paths: readonly string[]): string[] {
  return paths.flatMap((inner) => {
    const outer = paths.find((one) => inner.startsWith(`${one}/`));
    if (outer === undefined) return [];
    return `the project mounts ${outer} and ${inner}: a user can replace the latter by a link to any path of the node, which nodes follow once the former is no longer a volume`;
  });
}

/** Warns if a namespace that enforces Pod Security has folders that give its users the node. */
async function warnOfNestedFolders(api: Api, project: string, note: Note): Promise<void> {
  const namespace = await ignoring("NotFound", api.resource<KubeObject>(NAMESPACES).get(project));
  if ((namespace?.metadata.labels?.[ENFORCE_LABEL] ?? "privileged") === "privileged") return;
  const paths = (await readFolders(api, project)).map(({ path }) => path);
  for (const risk of nestedFolders(paths)) note(`warning: ${risk}`);
}
