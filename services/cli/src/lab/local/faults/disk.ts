/** An ext4 file system in an image file, and the faults of a real disk. Needs root. */
import {
  closeSync,
  existsSync,
  fstatSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmSync,
  statSync,
  writeSync,
} from "node:fs";
import { dirname } from "node:path";
import { TriremeError } from "@trireme/base";
import { mountPoints } from "@trireme/machine";
import { runProgram, tryProgram } from "@trireme/system";

export interface Disk {
  readonly image: string;
  readonly bytes: number;
  /** The mount point. */
  readonly dir: string;
}

/** Takes the free space of a full disk. */
const FILLER = "filler";
/** The ioctl EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH. Node has no ioctl, and perl is essential in Debian. */
const SHUT_DOWN = 'open(DIR, "<", $ARGV[0]) and ioctl(DIR, 0x8004587d, $flags = pack("I", 2)) or die "$!\\n"';
/**
 * Limits a loop device to its first sector, which ext4 does not use. The ioctls are LOOP_GET_STATUS64 and
 * LOOP_SET_STATUS64, and the field is `lo_sizelimit`.
 */
const DISCONNECT = `open(DEVICE, "<", $ARGV[0]) and ioctl(DEVICE, 0x4c05, $info = "\\0" x 232) or die "$!\\n";
  substr($info, 32, 8) = pack("Q", 512);
  ioctl(DEVICE, 0x4c04, $info) or die "$!\\n"`;

/**
 * Prints a new loop device for an image. A container's /dev has only the devices that existed at its start, so there the
 * kernel's own /dev is used, and the device file is created.
 */
const ATTACH = `
  if [ "$(df --output=fstype /dev | tail -n 1)" = devtmpfs ]; then exec losetup --find --show "$1"; fi
  device=$(unshare --mount sh -ec 'mount -t devtmpfs devtmpfs /dev; losetup --find --show "$0"' "$1")
  [ -e $device ] || mknod -m 600 $device b $(tr : ' ' </sys/block/\${device#/dev/}/dev)
  echo $device`;

/** Mounts a disk unless it is mounted. Creates a missing image, which takes only the space that is written. */
export async function attachDisk(disk: Disk): Promise<void> {
  if (isAttached(disk)) return;
  for (const dir of [dirname(disk.image), disk.dir]) mkdirSync(dir, { recursive: true, mode: 0o700 });
  if (!existsSync(disk.image)) {
    const format = 'truncate -s "$2" "$1.new"; mkfs.ext4 -qF -m 0 -E lazy_journal_init "$1.new"; mv "$1.new" "$1"';
    await runProgram(["sh", "-ec", format, "sh", disk.image, `${disk.bytes}`], { name: "mkfs.ext4" });
  }
  await mount(disk);
}

/** `mount -o loop` would reuse the device of a file system that has lost power. This device ends with its mount. */
async function mount({ image, dir }: Disk): Promise<void> {
  const script = `device=$(${ATTACH}); trap 'losetup --detach $device' EXIT
    mount -o noinit_itable $device "$2"; chmod 700 "$2"; rm -df "$2/lost+found"`;
  await runProgram(["sh", "-ec", script, "sh", image, dir], { name: `mount ${image}` });
}

function isAttached({ dir }: Disk): boolean {
  return mountPoints().includes(dir);
}

/**
 * Calls `act` with a path that leads to the disk even if another command unmounts it meanwhile. Through `dir`, the fault
 * would then hit the file system of the machine.
 */
async function onDisk({ dir }: Disk, act: (path: string) => Promise<unknown>): Promise<void> {
  const handle = openSync(dir, "r");
  try {
    if (fstatSync(handle).dev === statSync(dirname(dir)).dev)
      throw new TriremeError("NotFound", `no disk is mounted at ${dir}`, { fix: "tri up" });
    await act(`/proc/${process.pid}/fd/${handle}`);
  } finally {
    closeSync(handle);
  }
}

/** Discards all that is not on the disk yet, and mounts it again. Open files and mounts below it fail from then on. */
export async function dropUnsynced(disk: Disk): Promise<void> {
  await onDisk(disk, async (path) => {
    const name = `shutdown of ${disk.dir}`;
    await runProgram(["perl", "-e", SHUT_DOWN, path], { name });
    await resumeDisk(disk);
    // The old file system writes its dirty blocks when its last file is closed, which would corrupt the new mount.
    const device = await runProgram(["findmnt", "--noheadings", "--first-only", "-o", "SOURCE", "-M", disk.dir]);
    await runProgram(["perl", "-e", DISCONNECT, device.trim()], { name });
  });
  await runProgram(["umount", "--lazy", "--no-canonicalize", disk.dir]);
  await mount(disk);
}

/** Blocks every write until {@link resumeDisk}. Reads continue. */
export async function stallDisk(disk: Disk): Promise<void> {
  await resumeDisk(disk);
  await onDisk(disk, (path) => runProgram(["fsfreeze", "--freeze", path]));
}

/** Returns whether the disk was stalled. */
export async function resumeDisk(disk: Disk): Promise<boolean> {
  return isAttached(disk) && (await tryProgram(["fsfreeze", "--unfreeze", disk.dir])).code === 0;
}

/** Allocates all free blocks until {@link freeDisk}. */
export async function fillDisk(disk: Disk): Promise<void> {
  // fallocate keeps the blocks that it got before it failed. The sync releases those that were only reserved.
  const script = 'for _ in 1 2; do sync -f "$1"; ! fallocate --length 1TiB "$1/$2" || exit; done; sync -f "$1"';
  await onDisk(disk, async (path) => {
    const wasStalled = await resumeDisk(disk);
    await runProgram(["sh", "-ec", script, "sh", path, FILLER], { name: `filling ${disk.dir}` });
    if (wasStalled) await stallDisk(disk);
  });
}

export function freeDisk({ dir }: Disk): void {
  rmSync(`${dir}/${FILLER}`, { force: true });
}

/** Flips one bit in the middle of a file's data, which may be followed by preallocated zeros. Returns the offset. */
export function flipBit(file: string): number {
  const bytes = readFileSync(file);
  const middle = Math.floor(bytes.findLastIndex((byte) => byte !== 0) / 2);
  if (middle < 0) throw new TriremeError("Invalid", `${file} has no data`);
  const at = middle + bytes.subarray(middle).findIndex((byte) => byte !== 0);
  const handle = openSync(file, "r+");
  try {
    writeSync(handle, Uint8Array.of(bytes[at]! ^ 1), 0, 1, at);
    fsyncSync(handle);
  } finally {
    closeSync(handle);
  }
  return at;
}
