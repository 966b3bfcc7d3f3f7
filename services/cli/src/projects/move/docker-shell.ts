/** Runs the scripts of a copy pod in Docker. They run as root there, so their busybox never comes from the cluster. */
import { existsSync, readFileSync } from "node:fs";
import { Readable } from "node:stream";
import { runtimeFolders } from "@trireme/machine";
import { type DockerData, docker, mountOption } from "../volumes/docker.ts";
import { type Entries, encode } from "../volumes/entries.ts";

export interface DockerShell extends AsyncDisposable {
  run(data: DockerData, script: string, stdin?: AsyncIterable<Buffer>): Promise<string>;
}

/** The engine pulls this image if the client has no busybox for its architecture. */
const PUBLIC_IMAGE = "docker.io/library/busybox:stable";

export async function openDockerShell(): Promise<DockerShell> {
  const imported = await importPinnedBusybox();
  return {
    run(data, script, stdin) {
      const options = ["--rm", "--interactive", "--network=none", "--security-opt=label=disable", mountOption(data)];
      const command = ["/bin/busybox", "sh", "-ec", `/bin/busybox --install -s /bin\ncd /volume\n${script}`];
      return docker(["run", ...options, imported ?? PUBLIC_IMAGE, ...command], stdin);
    },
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
