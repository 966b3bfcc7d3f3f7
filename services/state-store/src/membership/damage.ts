// oxlint-disable-next-line no-restricted-imports -- also writes to the simulation's disk
import { mkdir, open, readFile, readdir, rename, rm } from "node:fs/promises";
import path from "node:path";
import { REPLACEMENTS_FILE, STORE_DAMAGE_FILE, type StoreDamage, ignoring, parseStoreDamage } from "@trireme/base";
import { syncDirectory } from "../wal/wal.ts";
import { writeAll } from "../wal/write-all.ts";

/** The suffix of the files of a replaced member. */
const SET_ASIDE = ".damaged";

/** Returns the recorded damage of the store in `dataDir`. */
export async function readDamage(dataDir: string): Promise<StoreDamage | undefined> {
  const text = await readText(path.join(dataDir, STORE_DAMAGE_FILE));
  return text === undefined ? undefined : parseStoreDamage(text);
}

/** Records the damage durably. */
export function writeDamage(dataDir: string, damage: StoreDamage): Promise<void> {
  return writeText(path.join(dataDir, STORE_DAMAGE_FILE), JSON.stringify(damage));
}

export function clearDamage(dataDir: string): Promise<void> {
  return rm(path.join(dataDir, STORE_DAMAGE_FILE), { force: true });
}

/** Returns the times of the latest replacements, in milliseconds since the epoch. */
export async function readReplacements(hostDir: string): Promise<number[]> {
  const text = (await readText(path.join(hostDir, REPLACEMENTS_FILE))) ?? "";
  return text
    .split("\n")
    .map((line) => Date.parse(line))
    .filter(Number.isFinite);
}

export function writeReplacements(hostDir: string, times: readonly number[]): Promise<void> {
  return writeText(path.join(hostDir, REPLACEMENTS_FILE), times.map((at) => new Date(at).toISOString()).join("\n"));
}

/**
 * Gives the WAL and the snapshots the suffix `.damaged`, in place of the files that an earlier call has set aside. They
 * stay in their folders, which may be mount points.
 */
export async function setAside(dataDir: string): Promise<void> {
  for (const dir of [path.join(dataDir, "wal"), path.join(dataDir, "snap")]) {
    const names = ((await ignoring("ENOENT", readdir(dir))) ?? []).map((name) => path.join(dir, name));
    const current = names.filter((name) => /\.(wal|snap)$/.test(name));
    if (current.length === 0) continue;
    for (const name of names) if (name.endsWith(SET_ASIDE)) await rm(name);
    for (const name of current) await rename(name, name + SET_ASIDE);
    await syncDirectory(dir);
  }
}

export async function readText(file: string): Promise<string | undefined> {
  return (await ignoring("ENOENT", readFile(file)))?.toString("utf8");
}

async function writeText(file: string, text: string): Promise<void> {
  await mkdir(path.dirname(file), { recursive: true, mode: 0o700 });
  const handle = await open(`${file}.tmp`, "w", 0o600);
  try {
    await writeAll(handle, Buffer.from(`${text}\n`));
    await handle.sync();
  } finally {
    await handle.close();
  }
  await rename(`${file}.tmp`, file);
  await syncDirectory(path.dirname(file));
}
