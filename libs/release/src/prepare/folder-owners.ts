/** Applies the rule of admission before anything is written, with the links of the caller's machine resolved. */
import {
  type Api,
  type KubeObject,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  type PersistentVolume,
} from "@trireme/api";
import { ProblemError, ignoring } from "@trireme/base";
import { type Conversion, type ProjectVolume, isWithin } from "@trireme/compose";
import {
  EXCLUSIVE_FOLDER,
  type ObjectsOf,
  type RealPath,
  VOLUME_ANNOTATIONS,
  type VolumeFolder,
  type WritableFolder,
  adviseHandover,
  describeRival,
  findRival,
  heldFolders,
  isExclusiveClaim,
  isExclusiveFolder,
  overlappingFolders,
  writesClaim,
} from "@trireme/contracts";
import { listMembers } from "../planner.ts";
import { WORKLOAD_RESOURCES } from "./storage.ts";

export type Volumes = Pick<Conversion, "name" | "objects" | "volumes">;

/** A folder that the files write. */
interface Written extends WritableFolder, Pick<NonNullable<ProjectVolume["folder"]>, "isNew"> {
  /** The path relative to the project's folder, if the files name it so. */
  readonly label: string;
  readonly isExclusive: boolean;
}

/** Returns the folders of the caller's machine that the files write. */
export function writtenFolders({ name: project, objects, volumes }: Volumes): Written[] {
  return volumes.flatMap(({ claim, folder, isReadOnly }) => {
    const object = objects.find(({ kind, metadata }) => kind === "PersistentVolumeClaim" && metadata.name === claim);
    if (object === undefined || folder === undefined || folder.isBorrowed || isReadOnly !== false) return [];
    const label = /^\w+:(\..*)/.exec(object.metadata.annotations?.[VOLUME_ANNOTATIONS.source] ?? "")?.[1];
    return { ...folder, project, claim, label: label ?? folder.path, isExclusive: isExclusiveClaim(claim, objects) };
  });
}

async function readObjects(api: Api, projects: readonly string[]): Promise<ObjectsOf> {
  const objects = new Map<string, KubeObject[]>();
  for (const project of new Set(projects)) {
    const claims = await api.resource<KubeObject>(PERSISTENTVOLUMECLAIMS, project).list();
    objects.set(project, [...claims.items, ...(await listMembers(api, project, WORKLOAD_RESOURCES))]);
  }
  return (project) => objects.get(project) ?? [];
}

/** Whether a deployed service writes the folder already, and the files claim no more of it. */
function isKept(folder: Written, held: readonly VolumeFolder[], objectsOf: ObjectsOf): boolean {
  const own = held.find(({ path, project }) => project === folder.project && path === folder.path);
  if (own === undefined || folder.isNew) return false;
  return (!folder.isExclusive || isExclusiveFolder(own, objectsOf)) && writesClaim(objectsOf(own.project), own.claim);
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
    const overlapping = overlappingFolders(folder, held, realPath);
    if (overlapping.length === 0) continue;
    const projects = [folder, ...overlapping].map(({ project }) => project);
    const objectsOf = await readObjects(api, projects);
    const rival = findRival(folder.isExclusive, overlapping, objectsOf);
    if (rival === undefined) continue;
    if (isKept(folder, held, objectsOf)) {
      const shared = `the project ${rival.project} writes ${rival.path}`;
      warnings.push(`${shared}, and ${folder.project} also writes ${folder.label}, which can corrupt the data`);
    } else {
      const message = `${folder.project} cannot write ${folder.label}: ${describeRival(rival)}`;
      problems.push({ id: "conflict", message, fix: waysOn(folder, rival, realPath) });
    }
  }
  const causes = problems.map(({ message }) => message);
  if (problems.length > 0) throw new ProblemError("Conflict", problems, causes, { outcome: "nothing was applied" });
  return warnings;
}

function waysOn({ claim, label, path, project }: Written, other: VolumeFolder, realPath: RealPath): string {
  const variable = `${claim.toUpperCase().replaceAll("-", "_").replace(/^\d/, "_$&")}_FOLDER`;
  // The new folder must lie beside that of the other project, and not within it.
  const isBeside = !label.endsWith(".") && isWithin(realPath(other.path), realPath(path));
  const separate = `${isBeside ? label : other.path}-${project}`;
  return [
    `for a separate folder, write \`\${${variable}:-${label}}\` in the compose file, and \`${variable}=${separate}\` in the env file of ${project};`,
    "if one of the projects only reads the folder, add `:ro` to its mount;",
    adviseHandover(other),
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
