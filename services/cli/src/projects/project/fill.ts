/** Copies the data that a project has on this machine into its claims, before their pods start. */
import { basename } from "node:path";
import { type KubeObject, PERSISTENTVOLUMECLAIMS, type PersistentVolumeClaim, type PodSpec } from "@trireme/api";
import { type Conversion, type ProjectVolume, isWithin, serviceName } from "@trireme/compose";
import { IMPORT_FINGERPRINT, IMPORT_READ_ONLY, IMPORT_STATE, MOVE_STATE } from "@trireme/contracts";
import { writtenFolders } from "@trireme/release";
import type { Access } from "../../shared/access/access.ts";
import { CliError, cliError, hasProblems } from "../../shared/errors/problem.ts";
import type { Change } from "../../kubectl/manifests/apply.ts";
import { printLine, printable } from "../../kubectl/objects/output.ts";
import { type Progress, formatBytes } from "../../shared/progress.ts";
import { type ProjectFiles, confinedFiles, realPath } from "../../shared/project-files.ts";
import { checkHostNames, namesLostOnCluster } from "../move/host-names.ts";
import { containersOf, dataBehind, labelOf, serviceContainers } from "../volumes/compose-containers.ts";
import type { ClaimRef } from "../volumes/copy-pod.ts";
import {
  type DockerContainer,
  type DockerData,
  type DockerState,
  abandonedVolume,
  isRemoteEngine,
  readDocker,
  runningUsers,
  usersOfData,
} from "../volumes/docker.ts";
import {
  type Source,
  checkFolderUnused,
  checkStopped,
  dockerSource,
  folderSource,
  shownSource,
} from "../volumes/endpoints.ts";
import { digestFolder, isMissing, surveyFolder } from "../volumes/folder.ts";
import { checkMountedFiles, checksumsOf, compareWithCopy, shown } from "../volumes/local-changes.ts";
import { claimsOf, mountsOf, podSpecOf, serviceOf } from "../volumes/mounts.ts";
import { annotate, checkUnused, copyEach, fillVolume, importVolume, usersOf } from "../volumes/transfer.ts";

export interface FillOptions {
  /** False starts new volumes empty. */
  readonly import?: boolean | undefined;
  /** Whether the command deploys the project's files, and so fails if a change of them cannot reach its volume. */
  readonly isApply?: boolean;
  /** The running Docker containers that will stop before their data is copied. */
  readonly stopping?: readonly string[];
  readonly progress: Progress;
}

/** A change to a claim that precedes the start of its pods. Without a source, only the annotations are set. */
export interface Fill {
  readonly claim: ClaimRef;
  readonly source?: Source;
  readonly isRefresh?: boolean;
  /** Whether the claim may have the copy of a failed move. */
  readonly isStale?: boolean;
  readonly annotations?: Readonly<Record<string, string | null>>;
}

const ANONYMOUS = /^[0-9a-f]{64}$/;
const NO_IMPORT = "; or add --no-import to start without this data";
export const NOTHING: Source = { name: "an empty folder", async *read() {} };

/**
 * Returns what an apply may do with a claim: `fill` it because no pod has written to it, `refresh` it because its pods
 * only read a copy, `keep` its data, or `stop` because an import has left it half replaced.
 */
export function treatmentOf(
  claim: PersistentVolumeClaim | undefined,
  { hasPods, hasWriters }: { readonly hasPods: boolean; readonly hasWriters: boolean },
): "fill" | "refresh" | "keep" | "stop" {
  const { [IMPORT_STATE]: state, [IMPORT_READ_ONLY]: isReadOnly } = claim?.metadata.annotations ?? {};
  if (claim?.metadata.annotations?.[MOVE_STATE] === "copying") return "fill";
  if (claim === undefined || state === "pending" || (!claim.spec.volumeName && !hasPods)) return "fill";
  if (isReadOnly === "true" && !hasWriters) return "refresh";
  return state === "switching" ? "stop" : "keep";
}

/** Returns the Docker volume with the data of a claim: the named one, or else its container's anonymous one. */
export function dockerVolumeOf(project: string, volume: ProjectVolume, docker: DockerState): string | undefined {
  const { origin, mounts } = volume;
  if (origin && "dockerVolume" in origin && docker.volumes.includes(origin.dockerVolume)) return origin.dockerVolume;
  return serviceContainers(containersOf(project, docker)).flatMap((container) => {
    const targets = mounts.filter(({ service }) => service === serviceName(labelOf(container, "service")));
    return container.mounts.filter(
      ({ type, source, target }) =>
        type === "volume" && ANONYMOUS.test(source) && targets.some((one) => one.target === target),
    );
  })[0]?.source;
}

/** Leaves out the containers of other projects, which may share a folder on purpose. */
function ofProject(project: string, docker: DockerState | undefined): DockerState {
  return { volumes: docker?.volumes ?? [], containers: containersOf(project, docker) };
}

/**
 * Throws if a container of another project writes a folder that would belong to this one. A mount around the folder
 * does not count, since tools that manage projects have one.
 */
async function checkNoOtherProject(project: string, folder: string, docker: typeof readDocker): Promise<void> {
  const state = await docker().catch(() => undefined);
  const own = containersOf(project, state);
  const writes = ({ isWritable, source, type }: DockerContainer["mounts"][number]): boolean =>
    type === "bind" && isWritable && isWithin(realPath(source), realPath(folder));
  const other = state?.containers.find((one) => one.isRunning && !own.includes(one) && one.mounts.some(writes));
  if (other === undefined || isRemoteEngine()) return;
  const problem = `the Docker container ${other.name} writes it, and a second writer can corrupt the data`;
  throw cliError("conflict", printable(`${project} cannot write ${folder}: ${problem}`), {
    fix: [
      `for a separate folder, put a variable into its path, as in \`\${DATA:-./data}\`, and set it in the env file of ${project};`,
      "if one of the two only reads the folder, add `:ro` to its mount;",
      "to move Docker's project into the cluster, deploy it under its own name",
    ].join("\n"),
  });
}

/** Returns the copies that a deployment needs. Throws if one is not possible or not safe. Changes nothing. */
export async function planFills(
  client: Access["client"],
  namespace: string,
  { changes, conversion }: { readonly changes: readonly Change[]; readonly conversion?: Conversion | undefined },
  options: FillOptions,
): Promise<Fill[]> {
  const specs = desiredObjects(changes).map(podSpecOf);
  const names = new Set(specs.flatMap(claimsOf));
  // An NFS export has its data already.
  for (const { claim, nfs } of conversion?.volumes ?? []) if (nfs) names.delete(claim);
  if (names.size === 0) return [];
  const { items } = await client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace).list();
  let state: Promise<DockerState | undefined> | undefined;
  const docker: typeof readDocker = () => (state ??= readDocker().then((read) => read && afterStop(read, options)));
  const files = confinedFiles(conversion?.folders ?? []);
  const fills: Fill[] = [];
  for (const name of names) {
    const claim = { client, namespace, name };
    const volume = conversion?.volumes.find((one) => one.claim === name);
    if (volume?.folder !== undefined) {
      checkMountedFiles(volume, options);
      if (!volume.folder.isNew || !isWritten(specs, name)) continue;
      const isExclusive = writtenFolders(conversion!).some((one) => one.claim === name && one.isExclusive);
      if (isExclusive) await checkNoOtherProject(namespace, volume.folder.path, docker);
      await checkFolderUnused(volume.folder.path, async () => ofProject(namespace, await docker()));
      continue;
    }
    const live = items.find(({ metadata }) => metadata.name === name);
    const pods = live === undefined ? [] : await usersOf(claim);
    const hasWriters = isWritten([...specs, ...pods.map(({ spec }) => spec)], name);
    const treatment = treatmentOf(live, { hasPods: pods.length > 0, hasWriters });
    const annotations = live?.metadata.annotations ?? {};
    const target = { claim, volume, treatment, hasWriters, annotations, files, specs };
    if (treatment === "keep" && options.import !== false) await checkOnlyCopy(target, docker, options);
    const fill = treatment === "keep" ? await keep(target, options) : await copy(target, docker, options);
    if (fill === undefined && isInterrupted(target)) {
      if (annotations[MOVE_STATE] !== undefined) throw missingOriginal(name);
      throw cliError("conflict", `the import into volume ${name} was interrupted, so its data is incomplete`, {
        place: `volume/${name}`,
        fix: `repeat it: \`tri volume import ${name} SOURCE -p ${namespace} --replace\`${treatment === "fill" && conversion ? NO_IMPORT : ""}`,
      });
    }
    if (fill !== undefined && treatment === "fill" && pods.length > 0) await checkUnused(claim);
    if (fill !== undefined) fills.push(fill);
  }
  return fills;
}

function afterStop({ containers, volumes }: DockerState, { stopping = [] }: FillOptions): DockerState {
  return {
    volumes,
    containers: containers.map((one) => (stopping.includes(one.name) ? { ...one, isRunning: false } : one)),
  };
}

function missingOriginal(name: string): Error {
  return cliError("conflict", `volume ${name} is left from a failed move, and Docker has no container with its data`, {
    fix: `set DOCKER_HOST as for the move, or run \`docker compose create\`${NO_IMPORT}`,
  });
}

/** Throws if Docker may have newer data than a claim that is kept. */
async function checkOnlyCopy(target: Target, docker: typeof readDocker, { stopping }: FillOptions): Promise<void> {
  const isUnconfirmed = target.annotations[MOVE_STATE] !== undefined;
  if (!isUnconfirmed && !(stopping?.length && containerData(target, await docker()))) return;
  throw cliError(
    "conflict",
    `both the cluster and Docker have data for volume ${target.claim.name}, and either may be newer`,
    {
      fix: "`tri up --no-import` continues with the cluster's data; `tri down --volumes` deletes it, and `tri up` then copies Docker's",
    },
  );
}

/** Returns the data that the project's containers have for a claim. A read-only folder comes from the project's files. */
function containerData(target: Target, state: DockerState | undefined): DockerData | undefined {
  const { claim, hasWriters, specs } = target;
  const containers = containersOf(claim.namespace, state);
  const data =
    dataBehind(claim.name, specs, containers) ??
    dataBehind(claim.name, specs, containers, basename(folderOf(target) ?? ""));
  return hasWriters || data?.type === "volume" ? data : undefined;
}

/** A claim that a deployment mounts, as it is before the deployment. */
interface Target {
  readonly claim: ClaimRef;
  readonly volume: ProjectVolume | undefined;
  readonly files: ProjectFiles;
  readonly specs: readonly (PodSpec | undefined)[];
  readonly treatment: ReturnType<typeof treatmentOf>;
  readonly hasWriters: boolean;
  readonly annotations: Readonly<Record<string, string | undefined>>;
}

function isWritten(specs: readonly (PodSpec | undefined)[], claim: string): boolean {
  return specs.some((spec) => mountsOf(spec, claim).some(({ isWritable }) => isWritable));
}

function isInterrupted({ annotations }: Target): boolean {
  return annotations[MOVE_STATE] === "copying" || ["pending", "switching"].includes(annotations[IMPORT_STATE] ?? "");
}

function folderOf({ volume }: Pick<Target, "volume">): string | undefined {
  return volume?.origin && "folder" in volume.origin ? volume.origin.folder : undefined;
}

/** Keeps a claim's data. Returns the change that records its folder, and unmarks a read-only copy or a move. */
async function keep(target: Target, options: FillOptions): Promise<Fill | undefined> {
  const { claim, annotations, files, volume } = target;
  const folder = volume?.keepsFiles ? undefined : folderOf(target);
  const copied = annotations[IMPORT_FINGERPRINT];
  const digest = folder && (await compareWithCopy({ claim, folder, copied, files }, options));
  const isNew = digest !== undefined && digest !== copied;
  if (!isNew && (annotations[IMPORT_READ_ONLY] ?? annotations[MOVE_STATE]) === undefined) return undefined;
  const recorded = isNew && { [IMPORT_FINGERPRINT]: digest };
  return { claim, annotations: { [IMPORT_READ_ONLY]: null, [MOVE_STATE]: null, ...recorded } };
}

async function copy(target: Target, docker: typeof readDocker, options: FillOptions): Promise<Fill | undefined> {
  const { claim, volume, treatment, hasWriters } = target;
  let found: Found | undefined;
  if (options.import === false) found = treatment === "fill" && isInterrupted(target) ? { source: NOTHING } : undefined;
  else if (treatment === "refresh") found = changedData(target);
  else if (treatment === "fill" && volume) found = await findOriginal(target, docker, options).catch(withAlternative);
  if (found === undefined) return undefined;
  // A written copy is compared with later checkouts, whose times differ.
  const fingerprint =
    found.fingerprint && hasWriters ? await digestFolder(folderOf(target)!, target.files) : found.fingerprint;
  const isOriginal = treatment === "fill" && found.source !== NOTHING;
  const source = isOriginal ? await checkingHostNames(found.source, target, docker) : found.source;
  const annotations = {
    [IMPORT_FINGERPRINT]: fingerprint ?? null,
    [IMPORT_READ_ONLY]: fingerprint && !hasWriters ? "true" : null,
    ...(!options.stopping?.length && { [MOVE_STATE]: null }),
  };
  const isStale = target.annotations[MOVE_STATE] === "copying";
  return { claim, source, isRefresh: treatment === "refresh", isStale, annotations };
}

async function checkingHostNames(source: Source, { claim, specs }: Target, docker: typeof readDocker): Promise<Source> {
  // A user who may not read Docker can still copy a folder.
  const state = await docker().catch(() => undefined);
  const lost = namesLostOnCluster(containersOf(claim.namespace, state), specs);
  return { ...source, read: (warn) => checkHostNames(source.read(warn), lost) };
}

/** In a move, and with a remote engine, the containers determine the data: the local folder may be an old copy. */
async function findOriginal(
  target: Target,
  docker: typeof readDocker,
  options: FillOptions,
): Promise<Found | undefined> {
  const isRepeated = target.annotations[MOVE_STATE] === "copying";
  // A move that was not confirmed has also marked the claims of empty volumes as pending.
  const isPrepared = isInterrupted(target) && folderOf(target) === undefined;
  const state = isRepeated || isPrepared || options.stopping?.length || isRemoteEngine() ? await docker() : undefined;
  const data = containerData(target, state);
  if (data === undefined)
    return isRepeated ? undefined : findData(target.claim.namespace, target.volume!, target.files, docker);
  const source = dockerSource(data);
  checkStopped(usersOfData(state, data), shownSource(source));
  return { source };
}

/** An empty folder never replaces a copy: it is more likely an unmounted disk than a deletion. */
function changedData(target: Target): Found | undefined {
  const folder = folderOf(target);
  const found = folder === undefined ? undefined : folderData(folder, target.files);
  if (found === undefined || found.isEmpty) return undefined;
  return isInterrupted(target) || found.fingerprint !== target.annotations[IMPORT_FINGERPRINT] ? found : undefined;
}

export function describeFills(fills: readonly Fill[]): string[] {
  return fills.flatMap(({ claim, source }) => (source ? `volume ${claim.name}: copy from ${shownSource(source)}` : []));
}

/** Like {@link describeFills}, for a cluster that does not exist yet. */
export function describeFirstFills({ name, volumes }: Conversion, docker: DockerState | undefined): string[] {
  return volumes.flatMap((volume) => {
    const { claim, folder, nfs, origin } = volume;
    if (folder ?? nfs) return [];
    if (origin && "folder" in origin)
      return isMissing(origin.folder) ? [] : `volume ${claim}: copy from ${shown(origin.folder)}`;
    const source = docker && dockerVolumeOf(name, volume, docker);
    return source ? `volume ${claim}: copy from ${dockerSource({ type: "volume", source }).name}` : [];
  });
}

/** Marks a new claim as pending. Otherwise a claim that binds at once would look used after an interrupted apply. */
export function withPendingMark(change: Change, fills: readonly Fill[]): Change {
  const { object } = change.manifest;
  const isFilled = fills.some(({ claim, source }) => source && claim.name === object.metadata.name);
  if (object.kind !== "PersistentVolumeClaim" || !isFilled) return change;
  const metadata = { ...object.metadata, annotations: { ...object.metadata.annotations, [IMPORT_STATE]: "pending" } };
  return { ...change, manifest: { ...change.manifest, object: { ...object, metadata } } };
}

/** Marks all claims before any is filled: the pod that fills one also binds the claims that must share its node. */
export async function markPending(fills: readonly Fill[]): Promise<void> {
  for (const { claim, source, isRefresh, annotations = {} } of fills) {
    if (!isRefresh) await annotate(claim, source === undefined ? annotations : { [IMPORT_STATE]: "pending" });
  }
}

/** Makes the planned copies. Their claims must exist. */
export async function fillVolumes(
  fills: readonly Fill[],
  changes: readonly Change[],
  progress: Progress,
): Promise<void> {
  await markPending(fills);
  const workloads = desiredObjects(changes);
  await copyEach(fills, async ({ claim, source, isRefresh = false, isStale, annotations = {} }) => {
    if (source === undefined) return;
    // Unlike a fill, an import keeps the replaced data for a day.
    const bytes = isStale
      ? await importVolume(claim, source, { replace: true, workloads, progress })
      : await fillVolume(claim, source, { isRefresh, workloads, annotations, progress });
    if (isStale) await annotate(claim, annotations);
    const amount = `${formatBytes(bytes)}${source.isRest ? " of changes" : ""}`;
    printLine(`volume ${claim.name}: copied ${amount} from ${shownSource(source)}`);
    // A mount of a single file keeps the inode that it started with.
    const stale = workloads.filter(
      (one) => isRefresh && mountsOf(podSpecOf(one), claim.name).some(({ subPath }) => subPath),
    );
    if (stale.length > 0)
      progress.note(`running pods may keep the old file until \`tri restart ${stale.map(serviceOf).join(" ")}\``);
  });
}

/**
 * Records the folders that a move has copied, so that the next apply notices an edit. That is not possible in its plan,
 * since Docker's containers then still write to them.
 */
export async function recordMovedFolders(fills: readonly Fill[], { folders, volumes }: Conversion): Promise<void> {
  const files = confinedFiles(folders);
  for (const { claim, source } of fills) {
    const volume = volumes.find((one) => one.claim === claim.name);
    const folder = source?.docker && !volume?.keepsFiles && folderOf({ volume });
    if (!folder) continue;
    const sums = await checksumsOf({ folder, files });
    if (sums !== undefined) await annotate(claim, { [IMPORT_FINGERPRINT]: sums.digest });
  }
}

export function desiredObjects(changes: readonly Change[]): KubeObject[] {
  return changes.filter(({ result }) => result !== "deleted").map(({ manifest }) => manifest.object);
}

interface Found {
  readonly source: Source;
  readonly fingerprint?: string;
  /** Only the owner and the mode of the root folder are copied. */
  readonly isEmpty?: boolean;
}

/** Returns the data that compose would mount, or undefined if there is none. Throws if a container still uses it. */
async function findData(
  project: string,
  volume: ProjectVolume,
  files: ProjectFiles,
  docker: () => Promise<DockerState | undefined>,
): Promise<Found | undefined> {
  const { origin } = volume;
  if (origin && "folder" in origin) {
    const found = folderData(origin.folder, files);
    if (found) await checkFolderUnused(origin.folder, docker);
    return found;
  }
  const state = await docker();
  if (state === undefined) {
    const folder = origin && abandonedVolume(origin.dockerVolume);
    const found = folder === undefined ? undefined : folderData(folder, files);
    return found && !found.isEmpty ? { source: found.source } : undefined;
  }
  const dockerVolume = dockerVolumeOf(project, volume, state);
  if (dockerVolume === undefined) return undefined;
  const source = dockerSource({ type: "volume", source: dockerVolume });
  for await (const { path } of source.read(() => {})) {
    if (path === "") continue;
    checkStopped(runningUsers(state, { dockerVolume }), source.name);
    return { source };
  }
  return undefined;
}

function folderData(folder: string, files: ProjectFiles): Found | undefined {
  if (isMissing(folder)) return undefined;
  const { count, bytes, fingerprint } = surveyFolder(folder, files);
  return { source: folderSource(folder, bytes, shown(folder), files), fingerprint, isEmpty: count === 0 };
}

function withAlternative(thrown: unknown): never {
  if (!hasProblems(thrown)) throw thrown;
  const problems = thrown.problems.map((one) => ({ ...one, fix: one.fix && `${one.fix}${NO_IMPORT}` }));
  throw new CliError(problems, { outcome: "nothing was applied", cause: thrown });
}
