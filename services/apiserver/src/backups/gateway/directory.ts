import { constants } from "node:fs";
import { lstat, lutimes, mkdir, open, readdir, unlink } from "node:fs/promises";
import { hostname } from "node:os";
import { basename, dirname } from "node:path";
import { TriremeError, ignoring } from "@trireme/base";
import { replaceFile, syncDirectory, tryProgram } from "@trireme/system";
import type { Content, Storage, StoredFile } from "./storage.ts";

const { O_DIRECTORY, O_NOFOLLOW, O_NONBLOCK } = constants;
const CHECK_MS = 15_000;

/** A backup directory. It follows no link below its root, since a node may still have it mounted. */
export class Directory implements Storage {
  private readonly root: string;

  constructor(root: string) {
    this.root = root;
  }

  /**
   * `tri backup enable` creates `cluster`, which an empty mount point lacks. Uses a process, because a dead network
   * file system would block a thread of this one forever.
   */
  async check(): Promise<void> {
    const test = ["test", "-d", `${this.root}/cluster`];
    const { code, hasTimedOut } = await tryProgram(test, { timeout: CHECK_MS, killSignal: "SIGKILL" });
    if (code === 0) return;
    const problem = hasTimedOut ? "does not respond" : "does not exist";
    const message = `the backup repository ${this.root} ${problem} on the server ${hostname()}: mount it there`;
    throw new TriremeError(hasTimedOut ? "Timeout" : "ServiceUnavailable", message, { reason: "RepositoryUnusable" });
  }

  async list(dir: string): Promise<StoredFile[]> {
    const listed = this.inside(dir, async (here) => {
      const files: StoredFile[][] = [];
      for (const name of await readdir(here)) {
        const found = await ignoring("ENOENT", lstat(`${here}/${name}`));
        if (found?.isDirectory()) files.push(await this.list(`${dir}/${name}`));
        else if (found?.isFile()) files.push([{ name, size: found.size, arrivedAt: Math.floor(found.mtimeMs) }]);
      }
      return files.flat();
    });
    return (await ignoring("ENOENT", listed)) ?? [];
  }

  async read(path: string, range = ""): Promise<Content | undefined> {
    const opened = this.inside(dirname(path), (here) => open(`${here}/${basename(path)}`, O_NOFOLLOW | O_NONBLOCK));
    const file = await ignoring("ENOENT", opened);
    if (file === undefined) return undefined;
    try {
      const found = await file.stat();
      const [, first = 0, last = Infinity] = /^bytes=(\d+)-(\d+)?$/.exec(range) ?? [];
      const start = Number(first);
      const end = Math.min(Number(last), found.size - 1);
      if (!found.isFile() || start > end) throw new TriremeError("BadRequest", `${path} lacks the requested bytes`);
      return { bytes: end + 1 - start, body: file.createReadStream({ start, end }) };
    } catch (thrown) {
      await file.close();
      throw thrown;
    }
  }

  write(path: string, _: number, body: AsyncIterable<Uint8Array>): Promise<void> {
    const write = async (here: string): Promise<void> => {
      await replaceFile(`${here}/${basename(path)}`, body);
      // The clock of a file server may be wrong.
      await lutimes(`${here}/${basename(path)}`, new Date(), new Date());
    };
    return this.inside(dirname(path), write, true);
  }

  async remove(path: string): Promise<void> {
    const removed = this.inside(dirname(path), (here) => unlink(`${here}/${basename(path)}`));
    await ignoring("ENOENT", removed);
  }

  /** Opens a directory name by name, and passes a path of its descriptor to `work`. */
  private async inside<T>(dir: string, work: (here: string) => Promise<T>, creates = false): Promise<T> {
    const opened = [await open(this.root, O_DIRECTORY)];
    const here = (): string => `/proc/self/fd/${opened.at(-1)!.fd}`;
    try {
      for (const name of dir.split("/")) {
        const path = `${here()}/${name}`;
        if (creates)
          await ignoring(
            "EEXIST",
            mkdir(path, 0o700).then(() => syncDirectory(here())),
          );
        opened.push(await open(path, O_DIRECTORY | O_NOFOLLOW));
      }
      return await work(here());
    } finally {
      await Promise.all(opened.map((handle) => handle.close()));
    }
  }
}
