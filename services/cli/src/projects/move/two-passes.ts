/**
 * Copies a folder of Docker in two passes. The first sends the content of files while they are in use. The last runs
 * after the stop and alone determines the result: it sends every entry, and a file whose stamp is still the same as a
 * hard link to its earlier content. DESIGN.md explains why an equal stamp proves equal content.
 */
import { randomUUID } from "node:crypto";
import { constants } from "node:fs";
import { buffer } from "node:stream/consumers";
import { IMPORT_STAGING } from "@trireme/contracts";
import { printable } from "../../kubectl/objects/output.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { decodeName } from "../../shared/file-names.ts";
import type { Source } from "../volumes/endpoints.ts";
import type { Entries, Entry, Warn } from "../volumes/entries.ts";
import { AHEAD } from "../volumes/import-scripts.ts";
import type { DockerShell } from "./docker-shell.ts";
import { type LostName, checkHostNames } from "./host-names.ts";

/** The file systems that set the ctime at each change, also through mmap, as `stat` names them. ext4 is the first. */
const FILE_SYSTEMS = ["ext2/ext3", "xfs", "btrfs"];
/** Both lists of entries are in memory. */
const MAX_ENTRIES = 500_000;
/** A file that is younger may change again within the same tick of its file system's clock, at most a second. */
const SETTLED_SECONDS = 2;

/** Device, inode, mode, owner, group, size, mtime and ctime. */
const STAMP = "%d %i %f %u %g %s %Y %Z";
/** No path contains two slashes in a row. */
const END = "//\n";

/** Prints the input of {@link obstacleOf}. */
export const PROBE = `stat -fc %T .; find . 2>/dev/null | head -n ${MAX_ENTRIES + 1} | wc -l`;

const LIST = `find . -path ./${IMPORT_STAGING} -prune -o -exec stat -c '${STAMP} %n//' {} +`;
/** A write through mmap sets the ctime only if its page is clean. Files may vanish, and the last pass lists strictly. */
const LIST_IN_USE = `echo "$(date +%s)//"; sync -f .; ${LIST} || true`;

/** For each size and path on stdin, prints exactly that many bytes, and then a line with the stamp of their file. */
const READ = `trap exit INT TERM
copy() { dd bs=1M count=$1 iflag=count_bytes,fullblock status=none; }
while read -r size && IFS= read -r -d '' path; do
  if [ $size = link ]; then readlink -n "$path"; stat -c '${STAMP}' "$path"; continue; fi
  [ -f "$path" ] && command exec 3<"$path" || exec 3</dev/null
  copy $size <&3
  read -r _ position </proc/$$/fdinfo/3
  [ $position = $size ] || copy $((size - position)) </dev/zero
  stat -Lc '${STAMP}' /proc/$$/fd/3
done`;

const TYPES = new Map<number, Entry["type"]>([
  [constants.S_IFREG, "file"],
  [constants.S_IFDIR, "directory"],
  [constants.S_IFLNK, "symlink"],
  [constants.S_IFIFO, "fifo"],
]);

interface Listed {
  /** The bytes of the path in Latin-1, as the scripts receive them. */
  readonly name: string;
  readonly stamp: string;
  readonly device: string;
  readonly size: number;
  /** In seconds. */
  readonly ctime: number;
  readonly entry: Entry;
}

/** Returns why a folder cannot be copied in two passes, or undefined if it can. */
export function obstacleOf(probed: string): string | undefined {
  const [fileSystem = "", count] = probed.split("\n");
  if (!FILE_SYSTEMS.includes(fileSystem)) return `the file system ${fileSystem} may hide changes`;
  return Number(count) > MAX_ENTRIES ? `it has more than ${MAX_ENTRIES} files` : undefined;
}

/** Returns the sources of both passes over the folder of `source`. Each can be read once. */
export function twoPasses(shell: DockerShell, source: Source, lost: readonly LostName[]) {
  const data = source.docker!;
  // Another command that moves the same project has other names.
  const prefix = `${AHEAD}/${randomUUID()}`;
  /** The staged files by the stamp under which they were listed, and whether they still had it after their transfer. */
  const staged = new Map<string, { readonly entry: Entry; readonly isIntact: boolean }>();
  const open = (files: readonly Listed[]): Reader => {
    const requests = files.map(({ entry, name, size }) => `${entry.type === "file" ? size : "link"}\n${name}\0`);
    return new Reader(files.length === 0 ? [] : shell.read(data, READ, Buffer.from(requests.join(""), "latin1")));
  };

  async function* first(): Entries {
    const [now, ...lines] = await linesOf(shell.read(data, LIST_IN_USE));
    const listed = lines.flatMap((line) => parse(line, () => {}));
    // A name that ends the move should do so before the stop.
    for await (const _ of checkHostNames(entriesOf(listed), lost));
    // Another device is a file system that was not probed.
    const isSettled = ({ ctime, device, entry }: Listed): boolean =>
      entry.type === "file" && ctime < Number(now) - SETTLED_SECONDS && device === listed[0]!.device;
    const files = distinct(listed.filter(isSettled));
    await using reader = open(files);
    for (const { entry: original, size, stamp } of files) {
      const entry = { ...original, path: `${prefix}-${staged.size}` };
      yield { ...entry, size, content: reader.take(size) };
      staged.set(stamp, { entry, isIntact: (await reader.line()) === stamp });
    }
    await reader.end();
  }

  async function* last(warn: Warn): Entries {
    const listed = (await linesOf(shell.read(data, LIST))).flatMap((line) => parse(line, warn));
    const stamps = new Set(listed.map(({ stamp }) => stamp));
    /** The path at which each content has arrived, by stamp. */
    const paths = new Map<string, string>();
    for (const [stamp, { entry, isIntact }] of staged) {
      if (isIntact && stamps.has(stamp)) paths.set(stamp, entry.path);
      // An empty file replaces outdated content, so that the volume needs no room for both versions.
      else yield entry;
    }
    const missing = distinct(listed.filter(({ entry, stamp }) => entry.type === "file" && !paths.has(stamp)));
    const wanted = new Set(missing);
    await using reader = open(listed.filter((one) => wanted.has(one) || one.entry.type === "symlink"));
    for (const one of listed) {
      const { entry, size, stamp } = one;
      const target = paths.get(stamp);
      if (target !== undefined) yield { ...entry, type: "link", target };
      else if (entry.type === "directory" || entry.type === "fifo") yield entry;
      else {
        if (entry.type === "symlink") yield { ...entry, target: decodeName(await buffer(reader.take(size))) };
        else yield { ...entry, size, content: reader.take(size) };
        if (entry.type === "file") paths.set(stamp, entry.path);
        if ((await reader.line()) !== stamp) throw changed(entry.path, source);
      }
    }
    await reader.end();
  }

  return {
    first: { name: source.name, read: first } satisfies Source,
    last: { ...source, isRest: true, read: (warn) => checkHostNames(last(warn), lost) } satisfies Source,
  };
}

async function linesOf(output: AsyncIterable<Buffer>): Promise<string[]> {
  return (await buffer(output)).toString("latin1").split(END).slice(0, -1);
}

/** Returns nothing for a socket or a device. */
function parse(line: string, warn: Warn): Listed[] {
  const fields = line.split(" ", STAMP.split(" ").length);
  const stamp = fields.join(" ");
  const name = line.slice(stamp.length + 1);
  const [device = "", , hexMode = "", ...numbers] = fields;
  const [uid = 0, gid = 0, size = 0, mtime = 0, ctime = 0] = numbers.map(Number);
  const mode = Number.parseInt(hexMode, 16);
  const bytes = Buffer.from(name.slice("./".length), "latin1");
  if (!/^\.(?:\/(?!\.\.?(?:\/|$))[^/]+)*$/.test(name))
    throw cliError("copy-failed", printable(`Docker has listed a malformed entry: ${line}`));
  const type = TYPES.get(mode & constants.S_IFMT);
  if (type === undefined) {
    if ((mode & constants.S_IFMT) !== constants.S_IFSOCK) warn(`skipped device ${bytes.toString()}`);
    return [];
  }
  const entry = { path: decodeName(bytes), type, mode: mode & 0o7777, uid, gid, mtime: new Date(mtime * 1000) };
  return [{ name, stamp, device, size, ctime, entry }];
}

/** Keeps the first of the hard links to each file. */
function distinct(files: readonly Listed[]): Listed[] {
  return [...Map.groupBy(files, ({ stamp }) => stamp).values()].map(([one]) => one!);
}

async function* entriesOf(listed: readonly Listed[]): Entries {
  for (const { entry } of listed) yield entry;
}

function changed(path: string, { name }: Source): Error {
  return cliError("conflict", printable(`${path} has changed after the containers had stopped`), {
    place: name,
    fix: "stop the program that writes it, and run this command again",
  });
}

/** Splits the output of {@link READ}. */
class Reader implements AsyncDisposable {
  readonly #chunks: AsyncGenerator<Buffer>;
  #rest: Buffer = Buffer.alloc(0);

  constructor(output: AsyncIterable<Buffer> | readonly Buffer[]) {
    this.#chunks = (async function* () {
      yield* output;
    })();
  }

  async *take(bytes: number): AsyncGenerator<Buffer> {
    for (let left = bytes; left > 0;) {
      if (this.#rest.length === 0) await this.#receive();
      const piece = this.#rest.subarray(0, left);
      this.#rest = this.#rest.subarray(piece.length);
      left -= piece.length;
      yield piece;
    }
  }

  async line(): Promise<string> {
    while (!this.#rest.includes("\n")) await this.#receive();
    const end = this.#rest.indexOf("\n");
    const line = this.#rest.toString("latin1", 0, end);
    this.#rest = this.#rest.subarray(end + 1);
    return line;
  }

  /** Waits for the script, and throws if it has failed. */
  async end(): Promise<void> {
    await buffer(this.#chunks);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#chunks.return(undefined);
  }

  async #receive(): Promise<void> {
    const { done, value } = await this.#chunks.next();
    if (done) throw cliError("copy-failed", "the data from Docker is truncated", { fix: "run this command again" });
    this.#rest = this.#rest.length === 0 ? value : Buffer.concat([this.#rest, value]);
  }
}
