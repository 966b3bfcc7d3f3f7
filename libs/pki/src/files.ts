import { chmodSync, existsSync, mkdirSync, readFileSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { replaceFileSync, syncDirectorySync } from "@trireme/system";
import { type Ca, type KeyPair, caFromPem } from "./ca.ts";

/** Writes a file atomically with mode 0600. A file of root gets the owner of its directory, which must read it. */
export function writePrivateFile(path: string, content: string | Uint8Array): void {
  mkdirPrivate(dirname(path));
  const folder = statSync(dirname(path));
  replaceFileSync(path, content, { owner: folder.uid !== 0 && process.geteuid?.() === 0 ? folder : undefined });
}

/** Like {@link writePrivateFile}, unless the file already has this content. */
export function writeChanged(path: string, content: string): void {
  if (!existsSync(path) || readFileSync(path, "utf8") !== content) writePrivateFile(path, content);
}

/** Creates a directory and its parents with mode 0700, and syncs their names. */
export function mkdirPrivate(path: string): void {
  const first = mkdirSync(resolve(path), { recursive: true, mode: 0o700 });
  for (let made = resolve(path); first && made.startsWith(first); made = dirname(made))
    syncDirectorySync(dirname(made));
  chmodSync(path, 0o700);
}

/** Writes `<dir>/<name>.key`, then `<dir>/<name>.crt`, so that a certificate always has its key. */
export function writeKeyPair(dir: string, name: string, pair: KeyPair): void {
  writePrivateFile(join(dir, `${name}.key`), pair.key);
  writePrivateFile(join(dir, `${name}.crt`), pair.cert);
}

/** Reads `<dir>/<name>.crt` and `<dir>/<name>.key`. */
export function readKeyPair(dir: string, name: string): KeyPair {
  return {
    cert: readFileSync(join(dir, `${name}.crt`), "utf8"),
    key: readFileSync(join(dir, `${name}.key`), "utf8"),
  };
}

/** Reads a CA written by {@link writeKeyPair}. */
export function readCa(dir: string, name: string): Ca {
  const pair = readKeyPair(dir, name);
  return caFromPem(pair.cert, pair.key);
}
