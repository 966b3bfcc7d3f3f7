import { execFileSync } from "node:child_process";
import {
  closeSync,
  existsSync,
  fsyncSync,
  openSync,
  readFileSync,
  readdirSync,
  renameSync,
  rmSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { type Disk, attachDisk } from "@trireme/cli";
import type { Member } from "./member.ts";

const SECTOR_BYTES = 512;

/** Large enough for a member's files, but small enough to fill quickly. */
const SMALL_DISK_BYTES = 48 * 1024 * 1024;

/** Returns the WAL segments of a member, oldest first. */
export function segmentsOf(member: Member): string[] {
  const dir = join(member.dataDir, "wal");
  const names = readdirSync(dir).filter((name) => name.endsWith(".wal"));
  return names.sort().map((name) => join(dir, name));
}

/** Returns the length without trailing zeros. */
function usedBytes(bytes: Buffer): number {
  let used = bytes.length;
  while (used > 0 && bytes[used - 1] === 0) used -= 1;
  return used;
}

/** Zeros one sector of the last record, as if it had not been written. Returns its offset. */
export function tearLastRecord(member: Member): number {
  const file = segmentsOf(member).at(-1)!;
  const bytes = readFileSync(file);
  // The last record spans more than three sectors, so this sector lies entirely within it.
  const at = (Math.floor(usedBytes(bytes) / SECTOR_BYTES) - 2) * SECTOR_BYTES;
  bytes.fill(0, at, at + SECTOR_BYTES);
  overwrite(file, bytes);
  return at;
}

function overwrite(file: string, bytes: Buffer): void {
  const handle = openSync(file, "r+");
  writeSync(handle, bytes, 0, bytes.length, 0);
  fsyncSync(handle);
  closeSync(handle);
}

/** Moves the data of a stopped member to a small disk, unless it is there. */
export async function moveToSmallDisk(member: Member): Promise<Disk> {
  const disk = { image: join(member.dir, "disk.img"), bytes: SMALL_DISK_BYTES, dir: member.dataDir };
  if (existsSync(disk.image)) return disk;
  const old = `${member.dataDir}.old`;
  renameSync(member.dataDir, old);
  await attachDisk(disk);
  // Keep files sparse: preallocated blocks would let the log continue on a full disk.
  execFileSync("cp", ["-a", "--sparse=always", `${old}/.`, member.dataDir]);
  rmSync(old, { recursive: true });
  return disk;
}
