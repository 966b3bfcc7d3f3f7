/** A stamp names the member that a folder belongs to. It lies outside of the folder, where no pod can change it. */
import { mkdir, readFile, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { type PersistentVolume, type Pod, isPodTerminal } from "@trireme/api";
import { ignoring } from "@trireme/base";
import { generationOf, stampOn } from "@trireme/contracts";
import { replaceFile, syncDirectory } from "@trireme/system";

export interface Stamp {
  /** `GENERATION/TOKEN`. */
  readonly id: string;
  /** The resourceVersion of the volume at that time. A cache that is older cannot judge the stamp. */
  readonly revision: number;
}

export const stampPath = (root: string, volume: string): string => join(root, "_stamps", volume);

export async function readStamp(root: string, volume: string): Promise<Stamp | undefined> {
  const text = await ignoring("ENOENT", readFile(stampPath(root, volume), "utf8"));
  return text === undefined ? undefined : (JSON.parse(text) as Stamp);
}

export async function writeStamp(root: string, volume: PersistentVolume, node: string): Promise<void> {
  const path = stampPath(root, volume.metadata.name);
  await mkdir(dirname(path), { recursive: true });
  await syncDirectory(root);
  const stamp = { id: stampOn(generationOf(volume), node), revision: Number(volume.metadata.resourceVersion) };
  await replaceFile(path, JSON.stringify(stamp));
}

export async function removeStamp(root: string, volume: string): Promise<void> {
  await rm(stampPath(root, volume));
  await syncDirectory(dirname(stampPath(root, volume)));
}

/** Leaves out the pods that have ended. They keep their links until they are deleted. */
export function stillRunning(uids: readonly string[], pods: readonly Pod[]): string[] {
  return uids.filter((uid) => !pods.some((pod) => pod.metadata.uid === uid && isPodTerminal(pod)));
}
