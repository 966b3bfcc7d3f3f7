import { PROJECTBACKUPS, type ProjectBackup } from "@trireme/api";
import { parseReason, sleep } from "@trireme/base";
import { BACKUP_TIMEOUT_MS, isFinishedBackup, newBackup } from "@trireme/contracts";
import { POLL_MS, reread } from "./follow.ts";
import { type Api, type Print, problemError, uninterrupted } from "./port.ts";

/** The fixes that do not depend on the details of a failure, by its reason. */
const FIXES: Readonly<Record<string, string>> = {
  HolderUnavailable: "start the node that `tri status` shows as down, which is to hold the copy",
  NoPeer: "add a second node, or keep the backups elsewhere with `tri backup enable REPOSITORY`",
  NoVolumes: "see `tri volume ls`; a volume is saved once a pod has used it, unless it is excluded",
  NodeUnavailable: "start that node; if it is lost, see `tri why`",
};

export function backupsDisabled(): Error {
  return problemError("backup-failed", "backups are not enabled", {
    fix: "as an administrator, run `tri backup enable` on a server; `tri volume export` works without it",
    reason: "BackupsDisabled",
  });
}

/**
 * Backs up all volumes of a namespace at one instant, and returns the ProjectBackup once it has succeeded. Throws with
 * the reason of its status if it fails, or has reached only one of two destinations. The backup outlasts the caller.
 */
export function backUpProject(
  client: Api,
  namespace: string,
  print: Print,
  interruptible = uninterrupted,
): Promise<ProjectBackup> {
  const state = `the backup continues in the cluster; see \`tri backup list -p ${namespace}\``;
  return interruptible(state, () => backUp(client, namespace, print));
}

async function backUp(client: Api, namespace: string, print: Print): Promise<ProjectBackup> {
  const backups = client.resource<ProjectBackup>(PROJECTBACKUPS, namespace);
  let backup = await backups.create(newBackup(namespace, "Request", Date.now()));
  const { name } = backup.metadata;
  const place = `projectbackup/${name}`;
  for (const deadline = performance.now() + BACKUP_TIMEOUT_MS; !isFinishedBackup(backup);) {
    if (performance.now() > deadline) throw problemError("backup-failed", "the backup is still running", { place });
    await sleep(POLL_MS);
    const next = await reread(backups, backup);
    if (next === undefined) throw problemError("backup-failed", "the backup was deleted before it ended", { place });
    if (next.status?.phase === "Running" && next.status.message !== backup.status?.message) print(next.status.message!);
    backup = next;
  }
  const { message = "", phase, reason, volumes = [] } = backup.status!;
  for (const one of volumes) if (one.snapshot) print(`volume ${one.name}: snapshot ${one.snapshot}`);
  if (reason === "BackupsDisabled") throw backupsDisabled();
  if (reason === undefined) {
    print(`backup ${name} of ${namespace}: ${message}`);
    return backup;
  }
  const text = phase === "Succeeded" ? `the backup has reached only one of two destinations: ${message}` : message;
  const fix = FIXES[reason];
  throw problemError("backup-failed", text, { place, reason: parseReason(reason), ...(fix && { fix }) });
}
