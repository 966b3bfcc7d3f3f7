import { closeSync, fsyncSync, mkdirSync, mkdtempSync, openSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runProgram } from "@trireme/system";
import { expect, it, onTestFinished } from "vitest";
import { attachDisk, dropUnsynced } from "./disk.ts";

it("keeps a file system that has lost power from writing to the disk later", async () => {
  const folder = mkdtempSync(join(tmpdir(), "trireme-disk-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const disk = { image: join(folder, "image"), bytes: 32 * 2 ** 20, dir: join(folder, "mount") };
  await attachDisk(disk);
  mkdirSync(join(disk.dir, "synced"));
  // The folder is now in the journal, and its blocks are still dirty. The handle keeps the old file system alive.
  const handle = openSync(join(disk.dir, "synced"), "r");
  fsyncSync(handle);
  await dropUnsynced(disk);
  mkdirSync(join(disk.dir, "synced/later"));
  await runProgram(["umount", disk.dir]);
  const before = await runProgram(["cksum", disk.image]);
  closeSync(handle);
  expect(await runProgram(["cksum", disk.image])).toEqual(before);
  await runProgram(["e2fsck", "-fn", disk.image]);
});
