import type { Stats } from "node:fs";
import { lstat, readlink, stat } from "node:fs/promises";
import { dirname, join, relative } from "node:path";
import type { Readable } from "node:stream";
import type { WatchRule } from "@trireme/compose";
import { type Header, pack } from "tar-stream";
import type { Access } from "../../shared/access/access.ts";
import { plainLine } from "../../shared/colour.ts";
import { CliError, cliError } from "../../shared/errors/problem.ts";
import type { ContainerRef } from "../../kubectl/pods/containers.ts";
import { exec } from "../../kubectl/pods/exec.ts";
import { confinedFiles, readResolved } from "../../shared/project-files.ts";
import { isMissing } from "./files.ts";
import { pathInGate } from "./gate.ts";

/** A container that receives files. */
export interface Destination extends ContainerRef {
  readonly client: Access["client"];
  readonly isGate: boolean;
}

/** Files are read at once, because the size of a file may change while it is sent. */
const MAX_FILE_BYTES = 256 * 1024 * 1024;
/** Arguments are part of the request's URL, whose length servers limit. */
const MAX_ARGUMENT_BYTES = 2_000;
const MAX_OUTPUT = 2_000;
const FIXES = {
  tar: "add tar and rm to the image, or use the action sync+restart or rebuild, which need neither",
  write: "let the container's user write to the target, as with `COPY --chown`, or use the action sync+restart",
};

/** Makes paths in a container equal to their local state: deletes those that are gone, and copies the others. */
export async function syncPaths(to: Destination, rule: WatchRule, paths: readonly string[]): Promise<void> {
  const targetOf = (path: string): string => {
    const target = join(rule.target ?? "", relative(rule.path, path));
    return to.isGate ? pathInGate(to.pod, to.container, target) : target;
  };
  const { deleted, present } = await planSync(rule.path, paths);
  for (const batch of batches(deleted.map(targetOf))) await runTool(to, ["rm", "-rf", "--", ...batch]);
  if (present.size === 0) return;
  // The gate runs as root, so it gives the files the owner of the target. In the service, they belong to its user.
  const owner = to.isGate ? await ownerOf(to, targetOf(rule.path)) : {};
  await runTool(to, ["tar", to.isGate ? "-xmf" : "-xmof", "-", "-C", "/"], archiveOf(rule, present, targetOf, owner));
}

/** Splits changed paths into those to delete, and those to copy afterwards. */
export async function planSync(root: string, paths: readonly string[]) {
  const present = new Map<string, Stats>();
  const deleted = paths.filter((path) => path.endsWith("/")).map((path) => path.slice(0, -1));
  const notFolders = new Set<string>();
  // A path below a former folder may now lead through a link.
  const isVoid = (path: string): boolean =>
    path.length > root.length && (notFolders.has(path) || isVoid(dirname(path)));
  for (const path of paths.toSorted()) {
    if (path.endsWith("/") || isVoid(path)) continue;
    const stats = await unlessMissing((path === root ? stat : lstat)(path));
    // The target itself stays as it is: it may be a mount point, or have files that the local folder never had.
    if (path === root && (stats === undefined || stats.isDirectory())) continue;
    if (stats === undefined) deleted.push(path);
    else present.set(path, stats);
    if (!stats?.isDirectory()) notFolders.add(path);
  }
  return { deleted, present };
}

async function ownerOf(to: Destination, path: string): Promise<{ uid: number; gid: number }> {
  const script = `until [ -e "\${1:-/}" ]; do set -- "\${1%/*}"; done; stat -Lc %u:%g "\${1:-/}"`;
  const [uid = 0, gid = 0] = (await runTool(to, ["sh", "-c", script, "owner", path])).split(":").map(Number);
  return { uid, gid };
}

async function* archiveOf(
  rule: WatchRule,
  files: ReadonlyMap<string, Stats>,
  targetOf: (path: string) => string,
  owner: object,
): AsyncGenerator<Buffer> {
  const { resolve: resolveLinks } = confinedFiles(rule.folders);
  const read = async (path: string): Promise<Buffer> => readResolved(resolveLinks(path));
  const archive = pack();
  const add = (header: Partial<Header> & { name: string }, content: Buffer = Buffer.alloc(0)): Promise<void> =>
    new Promise((resolve, reject) => archive.entry(header, content, (error) => (error ? reject(error) : resolve())));
  const addAll = async (): Promise<void> => {
    for (const [path, stats] of files) {
      const header = { name: targetOf(path).slice(1), mode: stats.mode & 0o777, ...owner };
      if (stats.size > MAX_FILE_BYTES) {
        throw cliError("watch-failed", `${path} is too large to sync`, { fix: "list it under `ignore`" });
      }
      // A file that is deleted meanwhile causes another change.
      const content = stats.isFile() ? await unlessMissing(read(path)) : undefined;
      const linkname = stats.isSymbolicLink() ? await unlessMissing(readlink(path)) : undefined;
      if (content !== undefined) await add(header, content);
      else if (linkname !== undefined) await add({ ...header, type: "symlink", linkname });
      else if (stats.isDirectory()) await add({ ...header, type: "directory" });
    }
  };
  const output = archive as unknown as Readable;
  addAll().then(
    () => archive.finalize(),
    (error: Error) => output.destroy(error),
  );
  yield* output;
}

/** Runs a program of the container's image. Returns its output. */
export async function runTool(
  to: Destination,
  words: readonly string[],
  stdin?: AsyncIterable<Buffer>,
): Promise<string> {
  const place = `pod/${to.pod.metadata.name}`;
  try {
    const { code, output } = await runIn(to, words, stdin);
    if (code === 0) return output;
    const message = plainLine(output).trim() || `${words[0]} exited with code ${code}`;
    throw cliError("watch-failed", message, { place, fix: FIXES.write });
  } catch (cause) {
    if (!(cause instanceof CliError) || cause.problems[0]?.id !== "exec-failed") throw cause;
    const message = `cannot sync files: the image of ${to.container} has no ${words[0]}`;
    throw cliError("watch-failed", message, { place, fix: FIXES.tar, cause });
  }
}

/** Runs a command, and returns its exit code and the end of its output. */
export async function runIn(to: Destination, command: readonly string[], stdin?: AsyncIterable<Buffer>) {
  let output = "";
  const collect = (data: Buffer): void => {
    output = (output + data.toString()).slice(-MAX_OUTPUT);
  };
  const code = await exec(to.client, to, command, { stdin, stdout: collect, stderr: collect });
  return { code, output };
}

function* batches(words: readonly string[]): Generator<string[]> {
  let batch: string[] = [];
  let bytes = 0;
  for (const word of words) {
    batch.push(word);
    bytes += Buffer.byteLength(word);
    if (bytes < MAX_ARGUMENT_BYTES) continue;
    yield batch;
    batch = [];
    bytes = 0;
  }
  if (batch.length > 0) yield batch;
}

async function unlessMissing<T>(request: Promise<T>): Promise<T | undefined> {
  try {
    return await request;
  } catch (thrown) {
    if (isMissing(thrown)) return undefined;
    throw thrown;
  }
}
