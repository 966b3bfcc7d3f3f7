import * as fs from "node:fs";
import { open, rename, rm, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { ignoring, ignoringSync } from "@trireme/base";

export interface ReplaceOptions {
  /** Defaults to 0600. The umask does not apply. */
  readonly mode?: number;
  readonly owner?: { readonly uid: number; readonly gid: number } | undefined;
  /**
   * What is synced. After a power failure, the file has the new content with `all` (the default), the old or the new
   * content with `file`, and any content with `none`.
   */
  readonly sync?: "all" | "file" | "none";
}

/** Creates or replaces a file atomically, in a folder that exists. A failure leaves no temporary file. */
export async function replaceFile(
  path: string,
  content: string | Uint8Array | AsyncIterable<Uint8Array>,
  { mode = 0o600, owner, sync = "all" }: ReplaceOptions = {},
): Promise<void> {
  const temporary = temporaryBeside(path);
  try {
    const file = await open(temporary, "wx", 0o600);
    try {
      await writeFile(file, content);
      if (owner !== undefined) await file.chown(owner.uid, owner.gid);
      await file.chmod(mode);
      if (sync !== "none") await file.sync();
      await rename(temporary, path);
    } catch (thrown) {
      await rm(temporary, { force: true });
      throw thrown;
    } finally {
      await file.close();
    }
    if (sync === "all") await syncDirectory(dirname(path));
  } catch (thrown) {
    // The error of a file descriptor has no path.
    throw Object.assign(thrown as Error, { path });
  }
}

/** Like {@link replaceFile}, but blocks the thread. */
export function replaceFileSync(
  path: string,
  content: string | Uint8Array,
  { mode = 0o600, owner, sync = "all" }: ReplaceOptions = {},
): void {
  const temporary = temporaryBeside(path);
  try {
    const file = fs.openSync(temporary, "wx", 0o600);
    try {
      fs.writeFileSync(file, content);
      if (owner !== undefined) fs.fchownSync(file, owner.uid, owner.gid);
      fs.fchmodSync(file, mode);
      if (sync !== "none") fs.fsyncSync(file);
      fs.renameSync(temporary, path);
    } catch (thrown) {
      fs.rmSync(temporary, { force: true });
      throw thrown;
    } finally {
      fs.closeSync(file);
    }
    if (sync === "all") syncDirectorySync(dirname(path));
  } catch (thrown) {
    throw Object.assign(thrown as Error, { path });
  }
}

/** Makes the changes of a directory's entries durable, unless its file system cannot, as some with FUSE or CIFS. */
export async function syncDirectory(dir: string): Promise<void> {
  const handle = await open(dir, "r");
  await ignoring("EINVAL", handle.sync()).finally(() => handle.close());
}

/** Like {@link syncDirectory}, but blocks the thread. */
export function syncDirectorySync(dir: string): void {
  const descriptor = fs.openSync(dir, "r");
  try {
    ignoringSync("EINVAL", () => fs.fsyncSync(descriptor));
  } finally {
    fs.closeSync(descriptor);
  }
}

/** Far more than any certificate, kubeconfig or list of machines. */
const MAX_FILE_BYTES = 1024 * 1024;

/**
 * Reads a file of a folder that another user may write. Returns undefined if it does not exist, and throws unless it
 * is a small regular file.
 */
export function withUntrustedFile(
  path: string,
  use: (content: string, descriptor: number) => string,
): string | undefined {
  if (fs.lstatSync(path, { throwIfNoEntry: false }) === undefined) return undefined;
  const descriptor = fs.openSync(path, fs.constants.O_NOFOLLOW | fs.constants.O_NONBLOCK);
  try {
    const stats = fs.fstatSync(descriptor);
    if (!stats.isFile() || stats.size > MAX_FILE_BYTES) throw new Error(`${path} is not a small regular file`);
    const buffer = Buffer.alloc(stats.size);
    return use(buffer.toString("utf8", 0, fs.readSync(descriptor, buffer)), descriptor);
  } finally {
    fs.closeSync(descriptor);
  }
}

/** The name is unique, because several processes may replace one file. */
function temporaryBeside(path: string): string {
  return join(dirname(path), `.${process.pid}-${process.hrtime.bigint()}.tmp`);
}
