/**
 * A folder of a machine that a database writes belongs to one project, and so does a written folder within the
 * project's own. Otherwise a second project from the same files, such as staging, would write the data of the first.
 */
import {
  type Api,
  type KubeObject,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  podSpecOf,
} from "@trireme/api";
import { ProblemError, ignoring } from "@trireme/base";
import { type Conversion, type ProjectVolume, isWithin } from "@trireme/compose";
import { EXCLUSIVE_FOLDER, VOLUME_ANNOTATIONS, databaseVolumes, projectFolders } from "@trireme/contracts";
import { writtenBy } from "../deletions.ts";
import { listMembers } from "../planner.ts";
import { WORKLOAD_RESOURCES } from "./storage.ts";

export type Volumes = Pick<Conversion, "name" | "objects" | "volumes">;

/** Resolves the symbolic links in a path of the caller's machine. */
export type RealPath = (path: string) => string;

/** A folder that the files write. */
interface Written extends NonNullable<ProjectVolume["folder"]> {
  readonly claim: string;
  /** The path relative to the project's folder, if the files name it so. */
  readonly label: string;
  readonly isExclusive: boolean;
}

/** A folder that a deployed project can write. */
interface Held {
  readonly volume: PersistentVolume;
  readonly project: string;
  readonly claim: string;
  readonly path: string;
  readonly node?: string | undefined;
}

/** Whether a claim's folder belongs to one project. A configuration file that only lacks `:ro` does not. */
function isExclusiveClaim(
  { metadata: { annotations = {}, name } }: KubeObject,
  objects: readonly KubeObject[],
): boolean {
  const source = annotations[VOLUME_ANNOTATIONS.source] ?? "";
  if (/^folder:\.(?:[/\n]|$)/.test(source)) return true;
  if (source.startsWith("file:./") && VOLUME_ANNOTATIONS.mounts in annotations) return true;
  return objects.flatMap((one) => podSpecOf(one) ?? []).some((pod) => databaseVolumes(pod).includes(name));
}

/** Returns the folders of the caller's machine that the files write. */
export function writtenFolders({ objects, volumes }: Volumes): Written[] {
  return volumes.flatMap(({ claim, folder, isReadOnly }) => {
    const object = objects.find(({ kind, metadata }) => kind === "PersistentVolumeClaim" && metadata.name === claim);
    if (object === undefined || folder === undefined || folder.isBorrowed || isReadOnly !== false) return [];
    const label = /^\w+:(\..*)/.exec(object.metadata.annotations?.[VOLUME_ANNOTATIONS.source] ?? "")?.[1];
    return { ...folder, claim, label: label ?? folder.path, isExclusive: isExclusiveClaim(object, objects) };
  });
}

/** A project holds a folder from the creation of its volume until the deletion of its claim, also while it is down. */
function heldFolders(volumes: readonly PersistentVolume[]): Held[] {
  return volumes.flatMap((volume) => {
    const { name: claim = "", namespace: project = "", uid } = volume.spec.claimRef ?? {};
    const [folder] = projectFolders(project, [volume]);
    const isGone = uid ? volume.status?.phase === "Released" : volume.metadata.deletionTimestamp !== undefined;
    return folder === undefined || folder.readOnly || isGone ? [] : { ...folder, volume, project, claim };
  });
}

/** The volumes of 0.5.0 have no mark until their project is applied again. */
async function isExclusive(api: Api, { claim, project, volume }: Held): Promise<boolean> {
  if (volume.metadata.annotations?.[EXCLUSIVE_FOLDER] === "true") return true;
  const object = await ignoring("NotFound", api.resource<KubeObject>(PERSISTENTVOLUMECLAIMS, project).get(claim));
  return object !== undefined && isExclusiveClaim(object, await listMembers(api, project, WORKLOAD_RESOURCES));
}

/** Whether a deployed service writes the folder. A claim alone may have returned by an undo, after a handover. */
async function hasWriter(api: Api, { claim, project }: Held): Promise<boolean> {
  const workloads = await listMembers(api, project, WORKLOAD_RESOURCES);
  return workloads.flatMap((one) => podSpecOf(one) ?? []).some((pod) => writtenBy(pod).includes(claim));
}

/**
 * Throws Conflict if the files would make the project a second writer of a folder that belongs to one. Returns a
 * warning for each such folder that two projects write already. A caller who may not list volumes gets no folder.
 */
export async function checkFolderOwners(api: Api, conversion: Volumes, realPath: RealPath): Promise<string[]> {
  const written = writtenFolders(conversion);
  if (written.length === 0) return [];
  const list = await ignoring("Forbidden", api.resource<PersistentVolume>(PERSISTENTVOLUMES).list());
  const held = heldFolders(list?.items ?? []);
  const problems: { id: "conflict"; message: string; fix: string }[] = [];
  const warnings: string[] = [];
  for (const folder of written) {
    const others = held.filter((one) => one.project !== conversion.name && overlap(one, folder, realPath));
    const other = folder.isExclusive ? others[0] : await findExclusive(api, others);
    if (other === undefined) continue;
    const own = held.find(({ path, project }) => project === conversion.name && path === folder.path);
    const isWriting = own !== undefined && !folder.isNew && (await hasWriter(api, own));
    const isKept = isWriting && (!folder.isExclusive || (await isExclusive(api, own)));
    const shared = `the project ${other.project} writes ${other.path}`;
    if (isKept)
      warnings.push(`${shared}, and ${conversion.name} also writes ${folder.label}, which can corrupt the data`);
    else {
      const message = `${conversion.name} cannot write ${folder.label}: ${shared}, and a second writer can corrupt the data`;
      problems.push({ id: "conflict", message, fix: waysOn(conversion.name, folder, other, realPath) });
    }
  }
  const causes = problems.map(({ message }) => message);
  if (problems.length > 0) throw new ProblemError("Conflict", problems, causes, { outcome: "nothing was applied" });
  return warnings;
}

async function findExclusive(api: Api, folders: readonly Held[]): Promise<Held | undefined> {
  for (const folder of folders) if (await isExclusive(api, folder)) return folder;
  return undefined;
}

/** Without a node, a folder is on all nodes. */
function overlap(held: Held, folder: Written, realPath: RealPath): boolean {
  if (held.node !== undefined && folder.node !== undefined && held.node !== folder.node) return false;
  const theirs = realPath(held.path);
  const ours = realPath(folder.path);
  return isWithin(ours, theirs) || isWithin(theirs, ours);
}

function waysOn(project: string, { claim, label, path }: Written, other: Held, realPath: RealPath): string {
  const variable = `${claim.toUpperCase().replaceAll("-", "_").replace(/^\d/, "_$&")}_FOLDER`;
  // The new folder must lie beside that of the other project, and not within it.
  const isBeside = !label.endsWith(".") && isWithin(realPath(other.path), realPath(path));
  const separate = `${isBeside ? label : other.path}-${project}`;
  const { metadata, spec } = other.volume;
  const release = spec.claimRef?.uid
    ? `run \`tri down -p ${other.project}\` and \`tri delete pvc ${other.claim} -n ${other.project}\``
    : `run \`tri delete pv ${metadata.name}\``;
  return [
    `for a separate folder, write \`\${${variable}:-${label}}\` in the compose file, and \`${variable}=${separate}\` in the env file of ${project};`,
    "if one of the projects only reads the folder, add `:ro` to its mount;",
    `if ${other.project} no longer needs the folder, ${release}; the files stay`,
  ].join("\n");
}

/** Records which folders belong to the project alone, since `down` removes the services that show it. */
export async function markExclusiveFolders(api: Api, conversion: Volumes): Promise<void> {
  const paths = writtenFolders(conversion).flatMap((one) => (one.isExclusive ? one.path : []));
  if (paths.length === 0) return;
  const volumes = api.resource<PersistentVolume>(PERSISTENTVOLUMES);
  const list = await ignoring("Forbidden", volumes.list());
  const body = { metadata: { annotations: { [EXCLUSIVE_FOLDER]: "true" } } };
  for (const { path, project, volume } of heldFolders(list?.items ?? [])) {
    const { annotations = {}, name } = volume.metadata;
    if (project === conversion.name && paths.includes(path) && annotations[EXCLUSIVE_FOLDER] !== "true")
      await ignoring("Forbidden", volumes.patch(name, { type: "merge", body }));
  }
}
