import { randomUUID } from "node:crypto";
import { type Stats, createReadStream, createWriteStream, lstatSync, mkdirSync, openSync } from "node:fs";
// oxlint-disable-next-line no-restricted-imports -- streams files, like cp without a sync
import { readdir, readlink, rename, rm, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Duplex, Readable, Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { type Header, pack } from "tar-stream";
import { cliError } from "../../shared/errors/problem.ts";
import { extractTar, namesOf } from "../../shared/tar.ts";

/** Excludes the set-user-ID, set-group-ID and sticky bits. */
const PERMISSIONS = 0o777;

type Entry = Readable & { readonly header: Header };

/** Returns a tar archive that contains the file or folder `source` under `name`. */
export async function* packArchive(source: string, name: string, warn: (text: string) => void): AsyncGenerator<Buffer> {
  const archive = pack();
  const add = async (path: string, entry: string, stats: Stats): Promise<void> => {
    const header = { name: entry, mode: stats.mode & PERMISSIONS, mtime: stats.mtime };
    if (stats.isFile()) {
      await pipeline(createReadStream(path), archive.entry({ ...header, size: stats.size }) as unknown as Writable);
    } else if (stats.isSymbolicLink()) archive.entry({ ...header, type: "symlink", linkname: await readlink(path) });
    else if (stats.isDirectory()) {
      // Skip ".": its entry would change the owner and mode of the destination folder.
      if (entry !== ".") archive.entry({ ...header, type: "directory" });
      for (const child of await readdir(path))
        await add(join(path, child), join(entry, child), lstatSync(join(path, child)));
    } else warn(`skipped special file ${path}`);
  };
  const output = archive as unknown as Readable;
  add(source, name, await stat(source)).then(
    () => archive.finalize(),
    (error: Error) => output.destroy(error),
  );
  yield* output;
}

/**
 * Extracts the file or folder `name` of an untrusted tar archive as `destination`. Creates only regular files and
 * folders, follows no symbolic link, and rejects entries outside of `name`.
 */
export async function unpackArchive(
  input: Readable,
  name: string,
  destination: string,
  warn: (text: string) => void,
): Promise<void> {
  const entries = extractTar() as unknown as Duplex;
  input.on("error", (error) => entries.destroy(error)).pipe(entries);
  const written = new Set<string>();
  for await (const entry of entries as AsyncIterable<Entry>) {
    const { type, mode } = entry.header;
    const { name: entryName, linkname } = namesOf(entry.header);
    const parts = partsBelow(name, entryName);
    const path = join(destination, ...parts);
    const original = type === "link" ? join(destination, ...partsBelow(name, linkname)) : "";
    for (const depth of parts.keys()) ensureFolder(join(destination, ...parts.slice(0, depth)), PERMISSIONS);
    if (type === "directory") ensureFolder(path, mode);
    else if (type === "file" || written.has(original)) {
      await receiveFile(path, type === "file" ? entry : createReadStream(original), mode);
      written.add(path);
    } else {
      const what = `${type} ${join(entryName)}${linkname ? ` -> ${linkname}` : ""}`;
      if (parts.length === 0)
        throw cliError("copy-failed", `${what} is not a regular file or folder`, {
          fix: "add -L to copy the target of a link",
        });
      warn(`skipped ${what}`);
    }
    entry.resume();
  }
}

/** Returns the components of an entry's path below the requested name. */
function partsBelow(name: string, path: string): string[] {
  const parts = path.split("/").filter((part) => part !== "" && part !== ".");
  if (!path.startsWith("/") && !parts.includes("..") && (name === "." || parts.shift() === name)) return parts;
  throw cliError("copy-failed", `the container sent ${JSON.stringify(path)}, which is outside of the requested path`, {
    fix: "inspect the container; its tar may have been replaced",
  });
}

function ensureFolder(path: string, mode: number): void {
  const existing = lstatSync(path, { throwIfNoEntry: false });
  if (existing === undefined) mkdirSync(path, { mode: (mode & PERMISSIONS) | 0o700 });
  else if (!existing.isDirectory()) throw cliError("file-exists", `${JSON.stringify(path)} exists and is not a folder`);
}

/** Renames a temporary file, so that an interrupted transfer keeps the previous content. */
async function receiveFile(path: string, content: Readable, mode: number): Promise<void> {
  if (lstatSync(path, { throwIfNoEntry: false })?.isFile() === false) {
    throw cliError("file-exists", `${JSON.stringify(path)} exists and is not a regular file`);
  }
  const temporary = join(dirname(path), `.tri-${randomUUID()}`);
  try {
    await pipeline(content, createWriteStream(temporary, { fd: openSync(temporary, "wx", mode & PERMISSIONS) }));
    await rename(temporary, path);
  } finally {
    await rm(temporary, { force: true });
  }
}
