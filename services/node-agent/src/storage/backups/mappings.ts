import { readdirSync } from "node:fs";
import { TriremeError } from "@trireme/base";
import { runTool } from "@trireme/machine";

/** Prints no file names, which can have 4 KB each. grep fails without a match, and if a process has ended meanwhile. */
const SCRIPT = "LC_ALL=C xargs -r grep -oasHE '^[^ ]+ .w.s '; [ $? -le 123 ]";
/** Permission is denied if the process is exiting, or the file is in a FUSE mount that root cannot read. */
const EXPECTED = /^$|^\d+:\d+$|: (?:No such (?:file or directory|process)|Permission denied)$/;

/** Returns `DEVICE:INODE` of the files that processes other than `ignored` can write through a shared mapping. */
export async function mappedFiles(ignored: () => ReadonlySet<number>): Promise<string[]> {
  // In this order, so that a process that starts meanwhile is not read.
  const all = readdirSync("/proc").map(Number);
  const skipped = ignored();
  const maps = all.flatMap((pid) => (pid > 0 && !skipped.has(pid) ? `/proc/${pid}/maps\n` : []));
  const lines = (await runTool("sh", ["-c", SCRIPT], maps.join(""))).matchAll(
    /^\/proc\/(\d+)\/maps:0*(\w+)-0*(\w+) /gm,
  );
  const paths = [...lines].map(([, pid, start, end]) => `/proc/${pid}/map_files/${start}-${end}\n`);
  // On Btrfs, the device in `maps` is not the one that stat returns. Cached attributes need no reply of a dead mount.
  const stat = "LC_ALL=C xargs -r stat -L --cached=always -c %d:%i 2>&1; [ $? -le 123 ]";
  const results = (await runTool("sh", ["-c", stat], paths.join(""))).split("\n");
  const failure = results.find((line) => !EXPECTED.test(line));
  if (failure !== undefined) throw new TriremeError("InternalError", failure);
  return [...new Set(results.filter((line) => /^\d/.test(line)))];
}
