import { existsSync, readFileSync, realpathSync } from "node:fs";
import { TriremeError } from "@trireme/base";
import { startProgram } from "@trireme/system";

/** Time for a detached file system to write its cache. If its storage is unreachable, that never ends. */
const FLUSH_MS = 10_000;

/** Unmounts everything below a directory, or throws: `rm --one-file-system` enters a bind mount of the same disk. */
export async function unmountBelow(dir: string, flushMs = FLUSH_MS): Promise<void> {
  for (let mounts = mountsBelow(dir); mounts.length > 0;) {
    // The exit code is no proof: it is also set for a mount that has ended together with another.
    const errors = await detach(mounts, flushMs);
    const left = mountsBelow(dir);
    if (left.length >= mounts.length) throw new TriremeError("Conflict", `failed to unmount ${left[0]}: ${errors}`);
    mounts = left;
  }
}

/** Detaches mounts without accessing them, and returns the error output. Abandons a process that blocks in the kernel. */
function detach(mounts: readonly string[], timeoutMs: number): Promise<string> {
  const args = ["--lazy", "--no-canonicalize", "--internal-only", ...mounts];
  const child = startProgram(["umount", ...args], { stdio: ["ignore", "ignore", "pipe"] });
  let errors = "";
  child.stderr.setEncoding("utf8").on("data", (text: string) => (errors += text));
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  child.on("error", reject).on("close", () => resolve(errors.trim()));
  const timer = setTimeout(() => {
    child.kill("SIGKILL");
    child.stderr.destroy();
    child.unref();
    resolve("timed out");
  }, timeoutMs);
  return promise.finally(() => clearTimeout(timer));
}

/** Returns the mount points below a directory, deepest first. */
export function mountsBelow(dir: string): string[] {
  const prefix = `${existsSync(dir) ? realpathSync(dir) : dir}/`;
  return mountPoints()
    .filter((path) => path.startsWith(prefix))
    .toReversed();
}

/** Returns all mount points, oldest first, without accessing them. */
export function mountPoints(): string[] {
  return readFileSync("/proc/self/mounts", "utf8")
    .split("\n")
    .map((line) => unescapeMount(line.split(" ")[1] ?? ""));
}

/** Decodes the octal escapes of a mount table. */
function unescapeMount(path: string): string {
  return path.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)));
}
