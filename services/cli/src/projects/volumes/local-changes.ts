/** Finds the changes of local files that an apply cannot deploy, because the cluster has a version of its own. */
import { statSync } from "node:fs";
import { basename, dirname, relative, resolve } from "node:path";
import { type KubeObject, PERSISTENTVOLUMECLAIMS, type PersistentVolumeClaim } from "@trireme/api";
import { pollUntil } from "@trireme/base";
import type { ProjectVolume } from "@trireme/compose";
import { IMPORT_FINGERPRINT, VOLUME_ANNOTATIONS, replaceRequestOf } from "@trireme/contracts";
import { sh } from "@trireme/diagnosis";
import { printable } from "../../kubectl/objects/output.ts";
import { CliError, cliError } from "../../shared/errors/problem.ts";
import type { Progress } from "../../shared/progress.ts";
import type { ProjectFiles } from "../../shared/project-files.ts";
import type { ClaimRef } from "./copy-pod.ts";
import { digestFolder, isMissing, surveyFolder } from "./folder.ts";
import { annotate } from "./transfer.ts";

/** Covers an election of the controllers. */
const WITHDRAWAL = { intervalMs: 100, timeoutMs: 60_000 };

interface Options {
  readonly import?: boolean | undefined;
  readonly isApply?: boolean;
  readonly progress: Progress;
}

interface Copy {
  readonly claim: Pick<ClaimRef, "name" | "namespace">;
  readonly folder: string;
  /** The checksum that the claim records. A missing folder, a move of 0.5.0 and the import of other data leave none. */
  readonly copied: string | undefined;
  readonly files: ProjectFiles;
}

/** Stops an apply unless it has `--no-import`. Other commands deploy no files, and only warn. */
function report(problem: string, fix: string, { import: imports, isApply, progress }: Options): void {
  if (!isApply || imports === false) return progress.note(printable(`warning: ${problem}`));
  const keep = "if the cluster's files count, add `x-trireme: {keep_files: true}` to the service, or --no-import once";
  // The advice that loses nothing comes first.
  throw cliError("conflict", printable(problem), { fix: printable(`${keep}\n${fix}`) });
}

/** Reports local configuration that differs from the one that a service mounts on the cluster's machine. */
export function checkMountedFiles({ difference, keepsFiles, mounts }: ProjectVolume, options: Options): void {
  if (difference === undefined || keepsFiles) return;
  report(difference, `edit it and apply there, or copy it with --switch-volumes ${mounts[0]!.service}`, options);
}

/** Reports a folder that has changed since it was copied. Otherwise returns the checksum that its claim should record. */
export async function compareWithCopy(copy: Copy, options: Options): Promise<string | undefined> {
  const { claim, copied, folder } = copy;
  const sums = await checksumsOf(copy);
  if (sums === undefined || sums.count === 0) return undefined;
  if (copied === undefined) {
    const problem = `volume ${claim.name} keeps its own data, which may differ from ${shown(folder)}`;
    options.progress.note(printable(`warning: ${problem}; ${overwriteAdvice(copy)}`));
  }
  // A copy of 0.5.0, or one that was read-only, has recorded the fingerprint.
  if (copied === undefined || [sums.digest, sums.fingerprint].includes(copied))
    return options.isApply ? sums.digest : undefined;
  const problem = `${shown(folder)} has changed since it was copied, but volume ${claim.name} keeps its own data`;
  report(problem, overwriteAdvice(copy), options);
  return undefined;
}

function overwriteAdvice({ claim, folder }: Copy): string {
  const command = statSync(folder).isDirectory()
    ? sh`tri volume import ${claim.name} ${shown(folder)}`
    : sh`tar -c -C ${shown(dirname(folder))} ${basename(folder)} | tri volume import ${claim.name} -`;
  return `to overwrite the volume, with all that its service has written, run: ${command} -p ${claim.namespace} --replace`;
}

/** Returns the checksum of the source of an import, if it is the folder that the claim is a copy of. */
export async function digestOfOrigin(claim: KubeObject | undefined, source: string): Promise<string | undefined> {
  const origins = claim?.metadata.annotations?.[VOLUME_ANNOTATIONS.source]?.split("\n") ?? [];
  const path = resolve(source);
  return [path, shown(path)].some((one) => origins.includes(`folder:${one}`)) ? digestFolder(path) : undefined;
}

/** Records an imported folder. The controller removes the earlier checksum along with the request, so that goes first. */
export async function recordImport(claim: ClaimRef, digest: string): Promise<void> {
  const claims = claim.client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, claim.namespace);
  const message = `volume ${claim.name} has the new data, but its import has not ended`;
  await pollUntil(async () => replaceRequestOf(await claims.get(claim.name)) === undefined, { ...WITHDRAWAL, message });
  await annotate(claim, { [IMPORT_FINGERPRINT]: digest });
}

/** Measures a folder, and returns its checksums. Returns undefined if it is missing or unreadable. */
export async function checksumsOf({ files, folder }: Pick<Copy, "files" | "folder">) {
  try {
    return isMissing(folder)
      ? undefined
      : { ...surveyFolder(folder, files), digest: await digestFolder(folder, files) };
  } catch (thrown) {
    // Such a folder has the data of a container, and could not be deployed in any case.
    if (thrown instanceof CliError) return undefined;
    throw thrown;
  }
}

/** Returns a path as the user would type it in the working directory. */
export function shown(folder: string): string {
  const path = relative(".", folder);
  return path.startsWith("..") ? folder : `./${path}`;
}
