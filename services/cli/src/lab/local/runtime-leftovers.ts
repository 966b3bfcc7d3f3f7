// containerd keeps some files in machine-wide directories, regardless of its root and state directories.
import { existsSync, readdirSync, rmSync, statSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { connect } from "node:net";
import { basename } from "node:path";
import { ignoring, sleep } from "@trireme/base";
import { CNI_RESULTS, commandOf } from "@trireme/machine";

const SHIM_SOCKETS = "/run/containerd/s";

/** A starting shim refuses connections between bind and listen, so a socket must refuse twice, this far apart. */
const LISTEN_MS = 50;

/**
 * Removes the sockets of dead shims that were created after the directory `since`. Nothing links such a socket to its
 * cluster: its name is a hash, and containerd keeps no record of a shim that was killed.
 */
export async function removeDeadShimSockets(since: string, dir = SHIM_SOCKETS): Promise<void> {
  const sinceMs = statSync(since, { throwIfNoEntry: false })?.birthtimeMs ?? Number.POSITIVE_INFINITY;
  const isRecent = (path: string): boolean => (statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0) >= sinceMs;
  await Promise.all(
    pathsIn(dir)
      .filter(isRecent)
      .map(async (path) => {
        if (!(await refusesConnections(path))) return;
        await sleep(LISTEN_MS);
        if (await refusesConnections(path)) rmSync(path, { force: true });
      }),
  );
}

/**
 * Removes the cached CNI results of a stopped host. A result names the pod's namespace, in the host's directory. Also
 * removes results of our network that a power cut has left without content.
 */
export async function removeCniResults(hostDir: string, dir = CNI_RESULTS): Promise<void> {
  for (const path of pathsIn(dir)) {
    // Another runtime may have just deleted its pod.
    const result = (await ignoring("ENOENT", readFile(path, "utf8"))) ?? "";
    const isLost = basename(path).startsWith("trireme-") && !result.startsWith("{");
    if (isLost || result.includes(`"${hostDir}/`)) rmSync(path, { force: true });
  }
}

function refusesConnections(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path, () => {
      socket.destroy();
      resolve(false);
    });
    socket.on("error", ({ code }: NodeJS.ErrnoException) => resolve(code === "ECONNREFUSED"));
  });
}

function pathsIn(dir: string): string[] {
  return existsSync(dir) ? readdirSync(dir).map((name) => `${dir}/${name}`) : [];
}

/** Returns whether a process is the sandbox of a pod, which ignores SIGTERM. */
export function isSandbox(pid: number): boolean {
  return commandOf(pid)[0] === "/pause";
}
