import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { TriremeError } from "@trireme/base";
import { writePrivateFile } from "./files.ts";

/** Excludes path separators to prevent path traversal. */
const FILE_NAME = /^[a-z0-9][a-z0-9.-]*$/;

/**
 * Returns the directory for the files that all servers share: CA keys, the bus operator, and the keys for tokens and
 * Secrets.
 */
export function sharedFolderOf(pkiDir: string): string {
  return join(pkiDir, "shared");
}

/** Returns every file in the shared directory, base64-encoded and keyed by name. */
export function readSharedFolder(pkiDir: string): Readonly<Record<string, string>> {
  const dir = sharedFolderOf(pkiDir);
  const names = readdirSync(dir).filter((name) => FILE_NAME.test(name));
  return Object.fromEntries(names.map((name) => [name, readFileSync(join(dir, name)).toString("base64")]));
}

/** Writes the files that {@link readSharedFolder} returned on another server. Throws BadRequest for an invalid name. */
export function writeSharedFolder(pkiDir: string, files: Readonly<Record<string, string>>): void {
  for (const name of Object.keys(files)) {
    if (!FILE_NAME.test(name))
      throw new TriremeError("BadRequest", `invalid file name "${name}" in the shared directory`);
  }
  const dir = sharedFolderOf(pkiDir);
  for (const [name, content] of Object.entries(files))
    writePrivateFile(join(dir, name), Buffer.from(content, "base64"));
}
