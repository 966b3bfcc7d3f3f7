/** Restores a volume from a backup. */
import { lstatSync, rmSync } from "node:fs";
import {
  HOSTNAME_LABEL,
  NODES,
  type Node,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  type PersistentVolumeClaim,
} from "@trireme/api";
import { LOCAL_PATH_ROOT, MOVE_REQUEST, RESTORE_REQUEST, VOLUME_ANNOTATIONS, extractedPath } from "@trireme/extensions";
import { quote } from "../cluster/ssh.ts";
import { cliError } from "../errors/problem.ts";
import { printLine, printable } from "../objects/output.ts";
import { ignoreForbidden } from "../objects/scope.ts";
import { createProgress, formatBytes } from "../progress.ts";
import type { ClaimRef } from "./copy-pod.ts";
import { folderSource } from "./endpoints.ts";
import { surveyFolder } from "./folder.ts";
import { requestVolumeTask } from "./request.ts";
import { checkUnused, importVolume } from "./transfer.ts";

export interface RestoreOptions {
  readonly snapshot: string;
  readonly node?: string;
  readonly replace?: boolean;
}

/**
 * A node restores its own volumes. For a folder of the machine it only extracts the snapshot, which `replace` then
 * imports through a pod, so that no link in the folder or in the snapshot leads out of it.
 */
export async function restoreVolume(claim: ClaimRef, { node, replace, snapshot }: RestoreOptions): Promise<void> {
  const { client, name, namespace } = claim;
  const live = await client.resource<PersistentVolumeClaim>(PERSISTENTVOLUMECLAIMS, namespace).get(name);
  const folder = live.metadata.annotations?.[VOLUME_ANNOTATIONS.folder];
  if (folder !== undefined && replace) await checkUnused(claim);
  const request = { [RESTORE_REQUEST]: snapshot, ...(node !== undefined && { [MOVE_REQUEST]: node }) };
  await requestVolumeTask(client, namespace, name, request, printLine);
  if (folder === undefined) return;

  const extracted = await ignoreForbidden(findExtracted(claim, live));
  const path = printable(extracted?.original ?? folder);
  const command = `tri volume restore ${name} -n ${namespace} --snapshot ${snapshot} --replace`;
  const unchanged = (fix: string): Error =>
    cliError("conflict", `volume ${name} is ${path} of the machine, which was not overwritten`, {
      place: `persistentvolumeclaim/${name}`,
      fix,
    });
  const copy = extracted?.copy;
  const found = copy !== undefined && process.getuid?.() === 0 ? lstatSync(copy, { throwIfNoEntry: false }) : undefined;
  if (copy === undefined || found === undefined) throw unchanged(`as root on that machine, run \`${command}\``);
  if (found.isFile()) throw unchanged(`it is a single file; stop its service, and run \`cp ${quote(copy, path)}\``);
  if (!replace) throw unchanged(`take what you need from the extracted snapshot, or overwrite it all: \`${command}\``);
  const source = folderSource(copy, surveyFolder(copy).bytes);
  const bytes = await importVolume(claim, source, { replace: "data", workloads: [], progress: createProgress() });
  rmSync(copy, { recursive: true });
  printLine(`volume ${name}: restored ${formatBytes(bytes)} to ${path}`);
}

/** The paths come from the volume and its node, because the users of the namespace can write claims and events. */
async function findExtracted(
  { client }: ClaimRef,
  { spec }: PersistentVolumeClaim,
): Promise<{ readonly copy: string; readonly original: string } | undefined> {
  const volume = await client.resource<PersistentVolume>(PERSISTENTVOLUMES).get(spec.volumeName ?? "");
  const { metadata } = await client.resource<Node>(NODES).get(volume.metadata.labels?.[HOSTNAME_LABEL] ?? "");
  const [root, original] = [metadata.annotations?.[LOCAL_PATH_ROOT], volume.spec.hostPath?.path];
  return root === undefined || original === undefined ? undefined : { copy: extractedPath(volume, root), original };
}
