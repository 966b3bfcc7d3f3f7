/** Copies the data that a project has on this machine into its claims, before their pods start. */
import { statSync } from "node:fs";
import { basename, dirname, relative } from "node:path";
import { type KubeObject, PERSISTENTVOLUMECLAIMS, type PersistentVolumeClaim } from "@trireme/api";
import { type Conversion, type ProjectVolume, dnsLabel, serviceName } from "@trireme/compose";
import type { Access } from "../access/access.ts";
import { CliError, cliError } from "../errors/problem.ts";
import type { Change } from "../manifests/apply.ts";
import { printLine } from "../objects/output.ts";
import type { Progress } from "../progress.ts";
import type { ClaimRef } from "../volumes/copy-pod.ts";
import {
  type DockerContainer,
  type DockerState,
  abandonedVolume,
  readDocker,
  runningUsers,
} from "../volumes/docker.ts";
import { type Source, checkFolderUnused, checkStopped, dockerSource, folderSource } from "../volumes/endpoints.ts";
import { isMissing, surveyFolder } from "../volumes/folder.ts";
import { claimsOf, mountsOf, podSpecOf, serviceOf } from "../volumes/mounts.ts";
import { formatBytes } from "../volumes/progress-bar.ts";
import {
  IMPORT_FINGERPRINT,
  IMPORT_READ_ONLY,
  IMPORT_STATE,
  annotate,
  checkUnused,
  importVolume,
  usersOf,
} from "../volumes/transfer.ts";

export interface FillOptions {
  /** False starts new volumes empty. */
  readonly import?: boolean | undefined;
  readonly progress: Progress;
}

/** A change to a claim that precedes the start of its pods. Without a source, only the annotations are set. */
export interface Fill {
  readonly claim: ClaimRef;
  readonly source?: Source;
  readonly isRefresh?: boolean;
  readonly annotations?: Readonly<Record<string, string | null>>;
}

const ANONYMOUS = /^[0-9a-f]{64}$/;
const NO_IMPORT = "; or add --no-import to start without this data";
const NOTHING: Source = { name: "an empty folder", async *read() {} };

/**
 * Returns what an apply may do with a claim: `fill` it because no pod has written to it, `refresh` it because its pods
 * only read a copy, `keep` its data, or `stop` because an import has left it half replaced.
 */
export function treatmentOf(
  claim: PersistentVolumeClaim | undefined,
  { hasPods, hasWriters }: { readonly hasPods: boolean; readonly hasWriters: boolean },
): "fill" | "refresh" | "keep" | "stop" {
  const { [IMPORT_STATE]: state, [IMPORT_READ_ONLY]: isReadOnly } = claim?.metadata.annotations ?? {};
  if (claim === undefined || state === "pending" || (!claim.spec.volumeName && !hasPods)) return "fill";
  if (isReadOnly === "true" && !hasWriters) return "refresh";
  return state === "switching" ? "stop" : "keep";
}

/** Returns the Docker volume with the data of a claim: the named one, or else its container's anonymous one. */
export function dockerVolumeOf(project: string, volume: ProjectVolume, docker: DockerState): string | undefined {
  const { origin, mounts } = volume;
  if (origin && "dockerVolume" in origin && docker.volumes.includes(origin.dockerVolume)) return origin.dockerVolume;
  return ofProject(project, docker)
    .containers.filter((one) => labelOf(one, "oneoff") !== "True")
    .toSorted((a, b) => Number(labelOf(a, "container-number")) - Number(labelOf(b, "container-number")))
    .flatMap((container) => {
      const targets = mounts.filter(({ service }) => service === serviceName(labelOf(container, "service")));
      return container.mounts.filter(
        ({ type, source, target }) =>
          type === "volume" &&
          ANONYMOUS.test(source) &&
          targets.some((one) => one.target === target.replace(/(?<=.)\/$/, "")),
      );
    })[0]?.source;
}

function labelOf({ labels }: DockerContainer, key: string): string {
  return labels[`com.docker.compose.${key}`] ?? "";
}

/** Leaves out the containers of other projects, which may share a folder on purpose. */
function ofProject(project: string, docker: DockerState | undefined): DockerState {
  const { volumes = [], containers = [] } = docker ?? {};
  return { volumes, containers: containers.filter((one) => dnsLabel(labelOf(one, "project")) === project) };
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
  if (names.size === 0) return [];
  const { items } = await client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace).list();
  let docker: Promise<DockerState | undefined> | undefined;
  const dockerOnce: typeof readDocker = () => (docker ??= readDocker());
  const fills: Fill[] = [];
  for (const name of names) {
    const claim = { client, namespace, name };
    const live = items.find(({ metadata }) => metadata.name === name);
    const annotations = live?.metadata.annotations ?? {};
    const volume = conversion?.volumes.find((one) => one.claim === name);
    if (volume?.folder !== undefined) {
      const isWritten = specs.some((spec) => mountsOf(spec, name).some(({ isWritable }) => isWritable));
      if (volume.folder.isNew && isWritten)
        await checkFolderUnused(volume.folder.path, async () => ofProject(namespace, await dockerOnce()));
      continue;
    }
    const folder = volume?.origin && "folder" in volume.origin ? volume.origin.folder : undefined;
    const pods = live === undefined ? [] : await usersOf(claim);
    const all = [...specs, ...pods.map(({ spec }) => spec)];
    const hasWriters = all.some((spec) => mountsOf(spec, name).some(({ isWritable }) => isWritable));
    const treatment = treatmentOf(live, { hasPods: pods.length > 0, hasWriters });
    const isInterrupted = ["pending", "switching"].includes(annotations[IMPORT_STATE] ?? "");
    const copyOf = ({ source, fingerprint }: Found): Fill => ({
      claim,
      source,
      isRefresh: treatment === "refresh",
      annotations: {
        [IMPORT_FINGERPRINT]: fingerprint ?? null,
        [IMPORT_READ_ONLY]: fingerprint && !hasWriters ? "true" : null,
      },
    });
    let fill: Fill | undefined;
    if (treatment === "fill" && options.import === false)
      fill = isInterrupted ? copyOf({ source: NOTHING }) : undefined;
    else if (treatment === "fill" && volume !== undefined) {
      const found = await findData(namespace, volume, dockerOnce).catch(withAlternative);
      fill = found && copyOf(found);
    } else if (treatment === "refresh" && folder !== undefined && options.import !== false) {
      const found = folderData(folder);
      if (found && (isInterrupted || found.fingerprint !== annotations[IMPORT_FINGERPRINT])) fill = copyOf(found);
    } else if (treatment === "keep") {
      if (annotations[IMPORT_READ_ONLY] !== undefined) fill = { claim, annotations: { [IMPORT_READ_ONLY]: null } };
      if (folder !== undefined) noteChange(claim, folder, annotations[IMPORT_FINGERPRINT], options.progress);
    }
    if (isInterrupted && fill === undefined) {
      throw cliError("conflict", `the import into volume ${name} was interrupted, so its data is incomplete`, {
        place: `persistentvolumeclaim/${name}`,
        fix: `repeat it: \`tri volume import ${name} SOURCE -n ${namespace} --replace\`${treatment === "fill" && conversion ? NO_IMPORT : ""}`,
      });
    }
    if (fill !== undefined && treatment === "fill" && pods.length > 0) await checkUnused(claim);
    if (fill !== undefined) fills.push(fill);
  }
  return fills;
}

export function describeFills(fills: readonly Fill[]): string[] {
  return fills.flatMap(({ claim, source }) => (source ? `volume ${claim.name}: copy from ${source.name}` : []));
}

/** Makes the planned copies. Their claims must exist. */
export async function fillVolumes(
  fills: readonly Fill[],
  changes: readonly Change[],
  progress: Progress,
): Promise<void> {
  // Mark all claims first: the pod that fills one of them also binds those that have to be on its node.
  for (const { claim, source, isRefresh, annotations = {} } of fills) {
    if (!isRefresh) await annotate(claim, source === undefined ? annotations : { [IMPORT_STATE]: "pending" });
  }
  const workloads = desiredObjects(changes);
  for (const { claim, source, isRefresh, annotations = {} } of fills) {
    if (source === undefined) continue;
    const replace = isRefresh ? "data-in-use" : "interrupted";
    const bytes = await importVolume(claim, source, { replace, workloads, annotations, progress });
    printLine(`volume ${claim.name}: copied ${formatBytes(bytes)} from ${source.name}`);
    // A mount of a single file keeps the inode that it started with.
    const stale = workloads.filter(
      (one) => isRefresh && mountsOf(podSpecOf(one), claim.name).some(({ subPath }) => subPath),
    );
    if (stale.length > 0)
      progress.note(`running pods may keep the old file until \`tri restart ${stale.map(serviceOf).join(" ")}\``);
  }
}

function desiredObjects(changes: readonly Change[]): KubeObject[] {
  return changes.filter(({ result }) => result !== "deleted").map(({ manifest }) => manifest.object);
}

interface Found {
  readonly source: Source;
  readonly fingerprint?: string;
}

/** Returns the data that compose would mount, or undefined if there is none. Throws if a container still uses it. */
async function findData(
  project: string,
  volume: ProjectVolume,
  docker: () => Promise<DockerState | undefined>,
): Promise<Found | undefined> {
  const { origin } = volume;
  if (origin && "folder" in origin) {
    const found = folderData(origin.folder);
    if (found) await checkFolderUnused(origin.folder, docker);
    return found;
  }
  const state = await docker();
  if (state === undefined) {
    const folder = origin && abandonedVolume(origin.dockerVolume);
    const found = folder === undefined ? undefined : folderData(folder);
    return found && { source: found.source };
  }
  const dockerVolume = dockerVolumeOf(project, volume, state);
  if (dockerVolume === undefined) return undefined;
  const source = dockerSource(dockerVolume);
  for await (const { path } of source.read(() => {})) {
    if (path === "") continue;
    checkStopped(runningUsers(state, { dockerVolume }), source.name);
    return { source };
  }
  return undefined;
}

function folderData(folder: string): Found | undefined {
  const { count = 0, bytes = 0, fingerprint = "" } = isMissing(folder) ? {} : surveyFolder(folder);
  return count === 0 ? undefined : { source: folderSource(folder, bytes, shown(folder)), fingerprint };
}

function noteChange(
  { name, namespace }: ClaimRef,
  folder: string,
  copied: string | undefined,
  progress: Progress,
): void {
  if (copied === undefined) return;
  try {
    if ((folderData(folder)?.fingerprint ?? copied) === copied) return;
  } catch (thrown) {
    // Nothing is copied in any case, so a folder that only root can read must not stop later applies.
    if (thrown instanceof CliError) return;
    throw thrown;
  }
  const command = statSync(folder).isDirectory()
    ? `tri volume import ${name} ${shown(folder)}`
    : `tar -c -C ${shown(dirname(folder))} ${basename(folder)} | tri volume import ${name} -`;
  progress.note(
    `${shown(folder)} has changed since it was copied; volume ${name} keeps its own data. ` +
      `To overwrite that, stop its services and run: ${command} -n ${namespace} --replace`,
  );
}

function withAlternative(thrown: unknown): never {
  if (!(thrown instanceof CliError)) throw thrown;
  const problems = thrown.problems.map((one) => ({ ...one, fix: one.fix && `${one.fix}${NO_IMPORT}` }));
  throw new CliError(problems, { outcome: "nothing was applied", cause: thrown });
}

function shown(folder: string): string {
  const path = relative(".", folder);
  return path.startsWith("..") ? folder : `./${path}`;
}
