import { stat, statfs } from "node:fs/promises";
import { isAbsolute, join } from "node:path";
import type { PersistentVolume } from "@trireme/api";
import { ignoring } from "@trireme/base";
import { type DiskUsage, claimKeyOf, isKeptForUndo } from "@trireme/contracts";
import type { Page } from "@trireme/telemetry";
import { entriesOf } from "../../storage/replacement/workspace.ts";
import { workspacePath } from "../../storage/volumes/claims.ts";
import { diskUsage } from "../../storage/volumes/disk-usage.ts";

/** The folders of the data directory that can grow, except for the volumes. */
const FOLDERS: Readonly<Record<string, readonly string[]>> = {
  "images and files of containers": ["containerd"],
  "staging copies of backups": ["staging"],
  "backups of other nodes": ["repositories"],
  "caches of backups": ["restic"],
  "temporary volumes of pods": ["volumes"],
  logs: ["pods", "records", "log"],
  "state and history of the cluster": ["store", "history", "audit"],
};

export interface DiskSources {
  /** The agent's data directory. */
  readonly dir: string;
  readonly volumes: { list(): readonly PersistentVolume[] };
  /** Returns the setting `backup.repository`. */
  readonly repository: () => string;
}

/** Returns the page that shows what fills the node's disks. It reads all folders, so requests share one measurement. */
export function diskPage(sources: DiskSources): Page {
  let running: Promise<DiskUsage[]> | undefined;
  return async () => JSON.stringify(await (running ??= measureDisks(sources).finally(() => (running = undefined))));
}

async function measureDisks(sources: DiskSources): Promise<DiskUsage[]> {
  const disks = new Map([[(await stat(sources.dir)).dev, { path: sources.dir, sizes: new Map<string, number>() }]]);
  for (const { name, path } of await namedFolders(sources)) {
    const found = await ignoring("ENOENT", stat(path));
    if (!found?.isDirectory()) continue;
    const disk = disks.get(found.dev) ?? { path, sizes: new Map<string, number>() };
    disks.set(found.dev, disk);
    // With the slash, du follows a link to the folder.
    disk.sizes.set(name, (disk.sizes.get(name) ?? 0) + (await diskUsage([`${path}/`], "bytes")));
  }
  const usages: DiskUsage[] = [];
  for (const { path, sizes } of disks.values()) {
    const { bavail, bfree, blocks, bsize } = await statfs(path);
    // Files that share blocks count once for each.
    const other = [...sizes.values()].reduce((rest, bytes) => rest - bytes, (blocks - bfree) * bsize);
    sizes.set("other files of the machine", Math.max(0, other));
    const contents = [...sizes].map(([name, bytes]) => ({ name, bytes })).toSorted((a, b) => b.bytes - a.bytes);
    usages.push({ path, freeBytes: bavail * bsize, contents });
  }
  return usages;
}

async function namedFolders({ dir, repository, volumes }: DiskSources): Promise<{ name: string; path: string }[]> {
  const root = join(dir, "local-path");
  const setAside = workspacePath(root, "", "");
  const byName = new Map(volumes.list().map((one) => [one.metadata.name, one]));
  const titleOf = (name: string): string => {
    const volume = byName.get(name);
    if (volume?.spec.claimRef === undefined) return `volume ${name}`;
    return `${isKeptForUndo(volume) ? "deleted " : ""}volume ${claimKeyOf(volume)}`;
  };
  const own = (await entriesOf(root)).filter((name) => !name.startsWith("_") && name !== "lost+found");
  const earlier = await entriesOf(setAside);
  return [
    ...Object.entries(FOLDERS).flatMap(([name, folders]) => folders.map((one) => ({ name, path: join(dir, one) }))),
    ...own.map((name) => ({ name: titleOf(name), path: join(root, name) })),
    ...earlier.map((name) => ({ name: `data set aside from ${titleOf(name)}`, path: join(setAside, name) })),
    ...(isAbsolute(repository()) ? [{ name: "backup directory", path: repository() }] : []),
  ];
}
