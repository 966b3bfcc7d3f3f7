import { TriremeError } from "@trireme/base";
import { runTool } from "@trireme/machine";

/** grep exits with 1 without a match, and with 2 if a process has ended meanwhile. */
const SCRIPT = "LC_ALL=C grep -asHE '^[^ ]+ .w.s ' /proc/[0-9]*/maps; [ $? -le 2 ]";
/** Permission is denied if the process is exiting, or the file is in a FUSE mount that root cannot read. */
const EXPECTED = /^$|^\d+:\d+$|: (?:No such (?:file or directory|process)|Permission denied)$/;

/** Returns `DEVICE:INODE` of the files that processes other than `frozen` can write through a shared mapping. */
export async function mappedFiles(frozen: ReadonlySet<number>): Promise<string[]> {
  const lines = (await runTool("sh", ["-c", SCRIPT])).matchAll(/^\/proc\/(\d+)\/maps:0*(\w+)-0*(\w+) /gm);
  const paths = [...lines].flatMap(([, pid, start, end]) =>
    frozen.has(Number(pid)) ? [] : `/proc/${pid}/map_files/${start}-${end}\n`,
  );
  // On Btrfs, the device in `maps` is not the one that stat returns. Cached attributes need no reply of a dead mount.
  const stat = "LC_ALL=C xargs -r stat -L --cached=always -c %d:%i 2>&1; [ $? -le 123 ]";
  const results = (await runTool("sh", ["-c", stat], paths.join(""))).split("\n");
  const failure = results.find((line) => !EXPECTED.test(line));
  if (failure !== undefined) throw new TriremeError("InternalError", failure);
  return [...new Set(results.filter((line) => /^\d/.test(line)))];
}
