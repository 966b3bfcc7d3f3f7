import {
  type Api,
  HOSTNAME_LABEL,
  NODES,
  type Node,
  PERSISTENTVOLUMES,
  type PersistentVolume,
  isNodeReady,
  podTemplateOf,
} from "@trireme/api";
import { ignoring } from "@trireme/base";
import type { Conversion } from "@trireme/compose";
import { BACKUP_FOLDER, PART_OF_LABEL } from "@trireme/contracts";
import { writtenBy } from "../deletions.ts";

/**
 * Includes the folders that a service can write, and shared volumes, in the backups. `stillWritten` names the
 * PersistentVolumes whose old writers stay if the release fails. Needs an administrator's rights.
 */
export async function markSavedFolders(
  api: Api,
  { name, objects, volumes }: Pick<Conversion, "name" | "objects" | "volumes">,
  stillWritten: readonly string[] = [],
): Promise<void> {
  const folders = volumes.flatMap(({ claim, folder }) => (folder ? claim : []));
  if (folders.length === 0) return;
  const persistentVolumes = api.resource<PersistentVolume>(PERSISTENTVOLUMES);
  const own = await ignoring("Forbidden", persistentVolumes.list({ labelSelector: `${PART_OF_LABEL}=${name}` }));
  const nodes = (await ignoring("Forbidden", api.resource<Node>(NODES).list()))?.items ?? [];
  const ready = nodes.filter(isNodeReady).map(({ metadata }) => metadata.name);
  const written = objects.flatMap((one) => podTemplateOf(one)?.spec ?? []).flatMap(writtenBy);
  for (const { metadata, spec } of own?.items ?? []) {
    const { name: claim = "", namespace } = spec.claimRef ?? {};
    const mark = metadata.annotations?.[BACKUP_FOLDER];
    const node = metadata.labels?.[HOSTNAME_LABEL];
    // An administrator excludes a folder with "false".
    if (spec.hostPath === undefined || namespace !== name || !folders.includes(claim) || mark === "false") continue;
    // Back up a borrowed volume here too: the backups of its owner end if that project is deleted.
    const isBorrowed = volumes.some((one) => one.claim === claim && one.folder?.isBorrowed);
    const wanted = written.includes(claim) || stillWritten.includes(metadata.name) || isBorrowed ? "true" : undefined;
    // The nodes of a local cluster all see the folder, and the volume controller later selects that of its writer.
    const saver = !wanted || spec.nodeAffinity || ready.includes(node ?? "") ? node : (ready[0] ?? node);
    if (wanted === mark && saver === node) continue;
    const changes = { annotations: { [BACKUP_FOLDER]: wanted ?? null }, labels: { [HOSTNAME_LABEL]: saver } };
    await ignoring("Forbidden", persistentVolumes.patch(metadata.name, { type: "merge", body: { metadata: changes } }));
  }
}
