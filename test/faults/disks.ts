import { execFileSync } from "node:child_process";
import {
  closeSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readFileSync,
  readdirSync,
  renameSync,
  rmSync,
  statfsSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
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

/** Flips a bit in the middle of the log. Returns its offset. */
export function flipBit(member: Member): number {
  const file = segmentsOf(member).at(-1)!;
  const bytes = readFileSync(file);
  let at = Math.floor(usedBytes(bytes) / 2);
  while (bytes[at] === 0) at += 1;
  bytes[at]! ^= 1;
  overwrite(file, bytes);
  return at;
}

function overwrite(file: string, bytes: Buffer): void {
  const handle = openSync(file, "r+");
  writeSync(handle, bytes, 0, bytes.length, 0);
  fsyncSync(handle);
  closeSync(handle);
}

/** Moves the data of a stopped member to a small disk. */
export function moveToSmallDisk(member: Member): void {
  if (readFileSync("/proc/mounts", "utf8").includes(` ${member.dataDir} `)) return;
  const image = join(member.dir, "disk.img");
  writeFileSync(image, "");
  execFileSync("truncate", ["-s", String(SMALL_DISK_BYTES), image]);
  execFileSync("mkfs.ext4", ["-q", "-F", "-m", "0", image], { stdio: "pipe" });
  const old = `${member.dataDir}.old`;
  renameSync(member.dataDir, old);
  mkdirSync(member.dataDir);
  execFileSync("mount", ["-o", "loop", image, member.dataDir]);
  // Keep files sparse: preallocated blocks would let the log continue on a full disk.
  execFileSync("cp", ["-a", "--sparse=always", `${old}/.`, member.dataDir]);
  rmSync(old, { recursive: true });
}

const filler = (member: Member): string => join(member.dataDir, "filler");

/** Fills the member's disk. Returns the kernel's error code. */
export function fillDisk(member: Member): string {
  const handle = openSync(filler(member), "a");
  const block = Buffer.alloc(4096, 1);
  // One sync for each block of the whole disk would take minutes on a busy machine.
  const { bavail, bsize } = statfsSync(member.dataDir);
  writeSync(handle, Buffer.alloc(Math.max(0, bavail * bsize - 256 * 1024), 1));
  try {
    for (;;) {
      writeSync(handle, block);
      // Without a sync, delayed allocation may only reserve the blocks.
      fsyncSync(handle);
    }
  } catch (error) {
    return (error as NodeJS.ErrnoException).code ?? String(error);
  } finally {
    closeSync(handle);
  }
}

export function freeDisk(member: Member): void {
  rmSync(filler(member), { force: true });
}
