/** Runs the scripts of a copy pod in Docker. The cluster's busybox is the image, so the engine needs no registry. */
import { Readable } from "node:stream";
import { type ClaimRef, copyPod, withCopyPod } from "../volumes/copy-pod.ts";
import { type DockerData, docker, mountOption } from "../volumes/docker.ts";
import { type Entries, encode } from "../volumes/entries.ts";
import { placementOfBound } from "../volumes/transfer.ts";

export interface DockerShell extends AsyncDisposable {
  run(data: DockerData, script: string, stdin?: AsyncIterable<Buffer>): Promise<string>;
}

/** `claim` is any bound claim of the project. */
export async function openDockerShell(claim: ClaimRef): Promise<DockerShell> {
  const chunks: Buffer[] = [];
  await withCopyPod(claim, copyPod(claim.name, "export", placementOfBound(claim.name)), (run) =>
    run("cat /bin/busybox", { stdout: (data) => void chunks.push(data) }),
  );
  async function* files(): Entries {
    const attributes = { mode: 0o755, uid: 0, gid: 0, mtime: new Date() };
    const size = Buffer.concat(chunks).length;
    yield { ...attributes, type: "file", path: "bin/busybox", size, content: Readable.from(chunks) };
  }
  const image = await docker(["import", "-"], encode(files()));
  return {
    run(data, script, stdin) {
      const options = ["--rm", "--interactive", "--network=none", "--security-opt=label=disable", mountOption(data)];
      const command = ["/bin/busybox", "sh", "-ec", `/bin/busybox --install -s /bin\ncd /volume\n${script}`];
      return docker(["run", ...options, image, ...command], stdin);
    },
    async [Symbol.asyncDispose]() {
      await Promise.allSettled([docker(["rmi", "--force", image])]);
    },
  };
}
