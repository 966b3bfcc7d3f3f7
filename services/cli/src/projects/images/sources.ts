import { createReadStream, createWriteStream, existsSync, statSync } from "node:fs";
import { mkdtemp, open, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { createGunzip } from "node:zlib";
import { startProgram, tryProgram } from "@trireme/system";
import { problemsOf } from "../../shared/errors/classify.ts";
import { CliError, cliError } from "../../shared/errors/problem.ts";
import { GZIP_MAGIC } from "./image-archive.ts";
import { readAt } from "./tar-index.ts";

/** Programs that can save an image as an archive. */
const ENGINES = ["docker", "podman"] as const;

/** An uncompressed image archive on disk. */
export interface Source {
  readonly path: string;
  /** Image name. Set only if the image was exported from docker or podman. */
  readonly name?: string;
}

/**
 * Resolves `source` to an archive and passes it to `work`. `source` is `-` for stdin, an archive path, or a docker or
 * podman image name. Temporary files are deleted when `work` completes.
 */
export async function withSource<T>(source: string, work: (source: Source) => Promise<T>): Promise<T> {
  const dir = await mkdtemp(join(tmpdir(), "tri-image-"));
  const copy = join(dir, "image.tar");
  try {
    if (source === "-") await pipeline(process.stdin, createWriteStream(copy));
    else if (!existsSync(source) || statSync(source).isDirectory()) {
      await save(source, copy);
      return await work({ path: copy, name: source });
    }
    const path = source === "-" ? copy : source;
    if (!(await isCompressed(path))) return await work({ path });
    const uncompressed = join(dir, "uncompressed.tar");
    await pipeline(createReadStream(path), createGunzip(), createWriteStream(uncompressed));
    return await work({ path: uncompressed });
  } catch (cause) {
    throw new CliError(problemsOf(cause, source === "-" ? "stdin" : source), { cause });
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
}

/** Exports an image to `path` from the first container engine that has the image. */
async function save(name: string, path: string): Promise<void> {
  const failures: string[] = [];
  for (const engine of ENGINES) {
    const found = await tryProgram([engine, "image", "inspect", name]).catch(() => undefined);
    if (found?.code === 0) return writeOutput([engine, "save", name], path);
    failures.push(`${engine} ${found === undefined ? "is not installed" : `has no such image`}`);
  }
  throw cliError("image-not-found", `${name}: no such file, and ${failures.join(", and ")}`, {
    fix: "check the name (`docker images`), build the image, or pass the path of an archive",
  });
}

async function writeOutput([program = "", ...args]: readonly string[], path: string): Promise<void> {
  const child = startProgram([program, ...args], { stdio: ["ignore", "pipe", "inherit"] });
  const exited = new Promise<number | null>((resolve, reject) => child.once("close", resolve).once("error", reject));
  await pipeline(child.stdout, createWriteStream(path));
  const code = await exited;
  if (code !== 0) throw cliError("program-failed", `${program} ${args.join(" ")} failed`, { fix: "see above" });
}

async function isCompressed(path: string): Promise<boolean> {
  const file = await open(path);
  try {
    return (await readAt(file, 0, 2)).equals(GZIP_MAGIC);
  } finally {
    await file.close();
  }
}
