import type { Stats } from "node:fs";
import { mkdir, stat, writeFile } from "node:fs/promises";
import { TriremeError } from "@trireme/base";

/** The check for each hostPath type, and its description in kubelet's error message. */
const HOST_PATH_TYPES: Readonly<Record<string, readonly [is: (found: Stats) => boolean, name: string]>> = {
  Directory: [(found) => found.isDirectory(), "a directory"],
  DirectoryOrCreate: [(found) => found.isDirectory(), "a directory"],
  File: [(found) => found.isFile(), "a file"],
  FileOrCreate: [(found) => found.isFile(), "a file"],
  Socket: [(found) => found.isSocket(), "a socket file"],
  CharDevice: [(found) => found.isCharacterDevice(), "a character device"],
  BlockDevice: [(found) => found.isBlockDevice(), "a block device"],
};

/** Creates the path if its hostPath type permits that, and returns it. Throws NotFound if it has another type. */
export async function hostPath(path: string, type: string): Promise<string> {
  const found = await stat(path).catch(() => undefined);
  if (found === undefined) {
    if (type === "FileOrCreate") await writeFile(path, "", { mode: 0o644, flag: "a" });
    // If `type` is unset, the runtime is expected to create the directory. containerd does not, so do it here.
    else if (type === "DirectoryOrCreate" || type === "") await mkdir(path, { recursive: true, mode: 0o755 });
  }
  const rule = HOST_PATH_TYPES[type];
  if (rule !== undefined) {
    const there = found ?? (await stat(path).catch(() => undefined));
    if (there === undefined || !rule[0](there)) {
      throw new TriremeError("NotFound", `hostPath type check failed: ${path} is not ${rule[1]}`);
    }
  }
  return path;
}
