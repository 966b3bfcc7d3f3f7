/**
 * A stamp names the epoch of a folder. It lies outside of the folder, where no pod can change it. It is a symbolic link
 * with the text `EPOCH` or `EPOCH/GENERATION/TOKEN`, which needs no block of a full disk.
 */
// oxlint-disable-next-line no-restricted-imports -- replaces a link
import { mkdir, readdir, readlink, rename, rm, symlink } from "node:fs/promises";
import { join } from "node:path";
import { type Pod, isPodTerminal } from "@trireme/api";
import { assert, ignoring } from "@trireme/base";
import type { Stamp } from "@trireme/contracts";
import { syncDirectory } from "@trireme/system";

const stampsIn = (root: string): string => join(root, "_stamps");
/** Begins the name of a stamp that is being written. No volume's name does. */
const DRAFT = "_";

export async function stampedVolumes(root: string): Promise<string[]> {
  const names = (await ignoring("ENOENT", readdir(stampsIn(root)))) ?? [];
  return names.filter((name) => !name.startsWith(DRAFT));
}

export async function readStamp(root: string, volume: string): Promise<Stamp | undefined> {
  const text = await ignoring("ENOENT", readlink(join(stampsIn(root), volume)));
  if (text === undefined) return undefined;
  const [, epoch, generation, token] = /^(\d+)(?:\/([^/]+)\/([^/]+))?$/.exec(text) ?? [];
  assert(epoch !== undefined, `the stamp of volume ${volume} is malformed`);
  return { epoch: Number(epoch), member: generation && token ? { generation, token } : undefined };
}

/** Replaces the stamp atomically and durably, unless it is the same. */
export async function writeStamp(root: string, volume: string, { epoch, member }: Stamp): Promise<void> {
  const present = await readStamp(root, volume);
  assert(epoch >= (present?.epoch ?? 0), "the epoch of a folder never decreases");
  if (epoch === present?.epoch && member?.token === present.member?.token) return;
  const dir = stampsIn(root);
  const draft = join(dir, DRAFT + volume);
  await mkdir(dir, { recursive: true });
  await rm(draft, { force: true });
  await symlink(member ? `${epoch}/${member.generation}/${member.token}` : String(epoch), draft);
  await rename(draft, join(dir, volume));
  for (const changed of [dir, root]) await syncDirectory(changed);
}

export async function removeStamp(root: string, volume: string): Promise<void> {
  if ((await readStamp(root, volume)) === undefined) return;
  await rm(join(stampsIn(root), volume));
  await syncDirectory(stampsIn(root));
}

/** Leaves out the pods that have ended. They keep their links until they are deleted. */
export function stillRunning(uids: readonly string[], pods: readonly Pod[]): string[] {
  return uids.filter((uid) => !pods.some((pod) => pod.metadata.uid === uid && isPodTerminal(pod)));
}
