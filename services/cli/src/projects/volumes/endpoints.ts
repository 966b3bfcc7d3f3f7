/** The sources and destinations of a copy: folders, tar archives, `-` and `docker:NAME`. */
import { randomUUID } from "node:crypto";
// oxlint-disable-next-line no-restricted-imports -- streams an archive, and never replaces a file
import { createReadStream, createWriteStream, openSync, readdirSync, renameSync, rmSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { pipeline } from "node:stream/promises";
import { createGzip } from "node:zlib";
import { cliError } from "../../shared/errors/problem.ts";
import type { ProjectFiles } from "../../shared/project-files.ts";
import {
  type DockerData,
  abandonedVolume,
  readDocker,
  readDockerData,
  runningUsers,
  writeDockerVolume,
} from "./docker.ts";
import { type Entries, type Warn, decode, encode } from "./entries.ts";
import { readFolder, surveyFolder, writeFolder } from "./folder.ts";

export interface Source {
  /** The argument of `tri volume import` that selects it. */
  readonly name: string;
  /** The size of the content, if it is known beforehand. */
  readonly bytes?: number | undefined;
  readonly docker?: DockerData;
  /** Whether it links to the files that `stageAhead` has copied. */
  readonly isRest?: boolean;
  read(warn: Warn): Entries;
}

export interface Destination {
  write(entries: Entries, warn: Warn): Promise<void>;
}

const ARCHIVE = /\.(?:tar|tar\.gz|tgz)$/;
const COMPRESSED = /gz$/;

export function folderSource(folder: string, bytes: number, name = folder, files?: ProjectFiles): Source {
  return { name, bytes, read: (warn) => readFolder(folder, warn, files) };
}

export function dockerSource(docker: DockerData): Source {
  return { name: `docker:${docker.source}`, docker, read: (warn) => readDockerData(docker, warn) };
}

/** Returns the name of a source for people. Docker names an anonymous volume with 64 random digits. */
export function shownSource({ name }: Pick<Source, "name">): string {
  return /^docker:[\da-f]{64}$/.test(name) ? "an anonymous volume of Docker" : name;
}

/** Throws unless the list of running Docker containers that use some data is empty. */
export function checkStopped(containers: readonly string[], data: string): void {
  if (containers.length === 0) return;
  throw cliError("conflict", `${data} is in use by a running Docker container: ${containers.join(", ")}`, {
    place: data,
    fix: `run \`docker stop ${containers.join(" ")}\`, then this command again`,
  });
}

/** Throws if a running Docker container writes to a folder. A user without access to Docker cannot check this. */
export async function checkFolderUnused(folder: string, docker: typeof readDocker): Promise<void> {
  checkStopped(runningUsers(await docker().catch(() => undefined), { folder }), folder);
}

/** Checks that a source exists and can be copied. */
export async function openSource(name: string): Promise<Source> {
  if (name === "-") {
    if (process.stdin.isTTY) throw cliError("usage", "stdin is a terminal", { fix: "pipe a tar archive into it" });
    return { name, read: (warn) => decode(process.stdin, "stdin", warn) };
  }
  const dockerVolume = dockerVolumeOf(name);
  if (dockerVolume !== undefined) {
    const state = await readDocker();
    const folder = state === undefined ? abandonedVolume(dockerVolume) : undefined;
    if (folder !== undefined) return folderSource(folder, surveyFolder(folder).bytes, name);
    if (state === undefined) throw noDocker(name);
    if (!state.volumes.includes(dockerVolume))
      throw cliError("not-found", `Docker has no volume ${dockerVolume}`, {
        place: name,
        fix: "see `docker volume ls`",
      });
    checkStopped(runningUsers(state, { dockerVolume }), name);
    return dockerSource({ type: "volume", source: dockerVolume });
  }
  const stats = statSync(name);
  if (stats.isDirectory()) {
    const { bytes } = surveyFolder(name);
    await checkFolderUnused(resolve(name), readDocker);
    return folderSource(name, bytes);
  }
  const fd = openSync(name, "r");
  const bytes = COMPRESSED.test(name) ? undefined : stats.size;
  return { name, bytes, read: (warn) => decode(createReadStream(name, { fd }), name, warn) };
}

/** Checks that a destination does not exist, or is an empty folder. */
export async function openDestination(name: string): Promise<Destination> {
  if (name === "-") {
    if (process.stdout.isTTY) throw cliError("usage", "stdout is a terminal", { fix: "redirect it to a file" });
    return { write: (entries) => pipeline(encode(entries), process.stdout, { end: false }) };
  }
  const exists = (): Error => cliError("file-exists", `${name} already exists`, { place: name });
  const dockerVolume = dockerVolumeOf(name);
  if (dockerVolume !== undefined) {
    const state = await readDocker();
    if (state === undefined) throw noDocker(name);
    if (state.volumes.includes(dockerVolume)) throw exists();
    return { write: (entries) => writeDockerVolume(entries, dockerVolume) };
  }
  statSync(dirname(name));
  const stats = statSync(name, { throwIfNoEntry: false });
  if (stats !== undefined && (ARCHIVE.test(name) || !stats.isDirectory() || readdirSync(name).length > 0))
    throw exists();
  if (!ARCHIVE.test(name)) return { write: (entries, warn) => writeFolder(entries, resolve(name), warn) };
  return {
    async write(entries) {
      const partial = join(dirname(name), `.tri-${randomUUID()}.partial`);
      try {
        const file = createWriteStream(partial, { flags: "wx", mode: 0o600, flush: true });
        await (COMPRESSED.test(name) ? pipeline(encode(entries), createGzip(), file) : pipeline(encode(entries), file));
        if (statSync(name, { throwIfNoEntry: false }) !== undefined) throw exists();
        renameSync(partial, name);
      } finally {
        rmSync(partial, { force: true });
      }
    },
  };
}

function dockerVolumeOf(name: string): string | undefined {
  if (!name.startsWith("docker:")) return undefined;
  const volume = name.slice("docker:".length);
  if (/^[a-zA-Z0-9][\w.-]*$/.test(volume)) return volume;
  throw cliError("usage", `"${volume}" is not the name of a Docker volume`, { fix: "see `docker volume ls`" });
}

export function noDocker(place: string): Error {
  return cliError("missing-program", "Docker is not installed or not running", {
    place,
    fix: "start Docker; as root, volumes in /var/lib/docker are also read without it",
  });
}
