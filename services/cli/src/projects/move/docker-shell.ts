/** Runs the scripts of a copy pod in Docker. They run as root there, so their busybox never comes from the cluster. */
import { existsSync, readFileSync } from "node:fs";
import { Readable } from "node:stream";
import { runtimeFolders } from "@trireme/machine";
import { type DockerData, READER_LABEL, docker, mountOption, output } from "../volumes/docker.ts";
import { type Entries, encode } from "../volumes/entries.ts";

export interface DockerShell extends AsyncDisposable {
  run(data: DockerData, script: string, stdin?: AsyncIterable<Buffer>): Promise<string>;
  /** Like `run`, with a read-only mount and a stream as the output. */
  read(data: DockerData, script: string, stdin?: Buffer): AsyncIterable<Buffer>;
}

/** The engine pulls this image if the client has no busybox for its architecture. */
const PUBLIC_IMAGE = "docker.io/library/busybox:stable";
/** A log would receive a copy of all data that a script prints. */
const OPTIONS = ["--rm", "--interactive", "--network=none", "--security-opt=label=disable", "--log-driver=none"];

export async function openDockerShell(): Promise<DockerShell> {
  const imported = await importPinnedBusybox();
  const argumentsOf = (script: string, ...options: string[]): string[] => {
    const command = ["/bin/busybox", "sh", "-ec", `/bin/busybox --install -s /bin\ncd /volume\n${script}`];
    return ["run", ...OPTIONS, ...options, imported ?? PUBLIC_IMAGE, ...command];
  };
  return {
    run: (data, script, stdin) => docker(argumentsOf(script, mountOption(data)), stdin),
    read: (data, script, stdin) =>
      output(argumentsOf(script, `${mountOption(data)},readonly`, `--label=${READER_LABEL}`), stdin),
    async [Symbol.asyncDispose]() {
      if (imported !== undefined) await Promise.allSettled([docker(["rmi", "--force", imported])]);
    },
  };
}

/** Returns the ID of a new image with the client's busybox, or undefined if it has none that the engine can run. */
async function importPinnedBusybox(): Promise<string | undefined> {
  const path = runtimeFolders()
    .map((folder) => `${folder}/images/busybox`)
    .find(existsSync);
  const architecture = await docker(["version", "--format={{.Server.Arch}}"]);
  if (path === undefined || architecture !== process.arch.replace("x64", "amd64")) return undefined;
  const program = readFileSync(path);
  async function* files(): Entries {
    const attributes = { mode: 0o755, uid: 0, gid: 0, mtime: new Date() };
    yield { ...attributes, type: "file", path: "bin/busybox", size: program.length, content: Readable.from([program]) };
  }
  return docker(["import", "-"], encode(files()));
}
