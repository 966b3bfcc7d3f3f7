/** The expiry of the data that a node has set aside. */
import { rmdir, stat } from "node:fs/promises";
import { join } from "node:path";
import { type Cutoff, ignoring } from "@trireme/base";
import { isPermanentId } from "@trireme/contracts";
import { workspacePath } from "../volumes/claims.ts";
import { diskUsage } from "../volumes/disk-usage.ts";
import { OLD, clean, entriesOf, find, workspaceOf } from "./workspace.ts";

const KEEP_MS = 24 * 3600_000;
/** Bounds the disk space that a tenant can take by repeated restores. */
const MAX_KEPT = 3;
/** The workspace with the folder of a former standby. No request has this id, so no undo returns to it. */
export const STANDBY = "_standby";

interface Kept {
  readonly id: string;
  readonly at: number;
}

/** Returns the folders that stay. The oldest does: after several wrong restores, only it has data without a backup. */
function retained(kept: readonly Kept[], cutoff: Cutoff): Kept[] {
  const young = kept.filter(({ at }) => at > cutoff(KEEP_MS)).toSorted((a, b) => a.at - b.at);
  const own = young.filter(({ id }) => id !== STANDBY);
  const surplus = own.filter((_, index) => !(index === 0 || index > own.length - MAX_KEPT));
  return young.filter((one) => !surplus.includes(one));
}

/** Returns the names of the volumes that have workspaces. */
export const volumesWithWorkspaces = (root: string): Promise<string[]> => entriesOf(workspacePath(root, "", ""));

async function expiringIds(root: string, volume: string): Promise<string[]> {
  return (await entriesOf(workspacePath(root, volume, ""))).filter((id) => !isPermanentId(id));
}

/** Returns the bytes that the end of a volume's undo frees on the disk of `root`. Undefined if it has no data there. */
export async function keptBytesIn(root: string, volume: string): Promise<number | undefined> {
  const { dev } = await stat(root);
  const paths: string[] = [];
  for (const id of await expiringIds(root, volume)) {
    // This follows the link to a workspace beside its folder, which a pod may have removed or replaced.
    const path = join(workspacePath(root, volume, id), OLD);
    if ((await ignoring(["ENOTDIR", "ELOOP"], find(path)))?.dev === dev) paths.push(path);
  }
  return paths.length === 0 ? undefined : diskUsage(paths, "bytes");
}

/** Removes a volume's temporary files, and the folders that have expired. */
export async function expire(root: string, volume: string, cutoff: Cutoff): Promise<void> {
  const parent = workspacePath(root, volume, "");
  const ids = await expiringIds(root, volume);
  const kept: Kept[] = [];
  for (const id of ids) {
    // The rename has set the ctime.
    const at = (await find(join(await workspaceOf(root, volume, id), OLD)))?.ctimeMs;
    if (at !== undefined) kept.push({ id, at });
  }
  const staying = retained(kept, cutoff).map(({ id }) => id);
  for (const id of ids) await clean(root, volume, id, staying.includes(id));
  if ((await find(parent)) && (await entriesOf(parent)).length === 0) await rmdir(parent);
}
