/**
 * Container logs are stored in the data directory. Log shippers expect them in /var/log, so two directories are
 * bind-mounted there. Links would not resolve in a pod that mounts only /var/log.
 */
import { type Stats, existsSync, mkdirSync, readdirSync, readlinkSync, rmdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { TriremeError, ignoringSync } from "@trireme/base";
import { runTool } from "../tool.ts";

const VAR_LOG = "/var/log";

/** Names of the directories, in both the data directory and /var/log. */
const FOLDERS = ["pods", "containers"];

const privateVarLog = (dir: string): string => join(dir, "var-log");

/** False for a node in a network namespace of its own, as in a local cluster: it shares the machine with others. */
export function ownsMachine(): boolean {
  try {
    return readlinkSync("/proc/1/ns/net") === readlinkSync("/proc/self/ns/net");
  } catch {
    return false; // This process may not inspect the init process.
  }
}

/** Returns the /var/log of the node that this process runs in. */
export function findVarLog(dir: string): string {
  return ownsMachine() ? VAR_LOG : privateVarLog(dir);
}

/** Returns the machine's path for a pod's hostPath. Other directories in /var/log stay those of the machine. */
export function mapLogPath(path: string, varLog: string): string {
  const match = /^\/var\/log(\/?$|\/(?:pods|containers)(?:\/|$).*)/.exec(path);
  return match === null ? path : `${varLog}${match[1]}`;
}

/** Mounts the log directories in `varLog`. Idempotent. Throws Conflict if that would hide the files of another program. */
export async function mountLogs(dir: string, varLog: string): Promise<void> {
  for (const folder of FOLDERS) {
    const source = join(dir, folder);
    const target = join(varLog, folder);
    for (const path of [source, target]) if (!existsSync(path)) mkdirSync(path, { recursive: true });
    if (isSameFile(source, target)) continue;
    if (isStaleMount(target)) await runTool("umount", ["--lazy", target]);
    if (readdirSync(target).length > 0) {
      const fix = "if they are obsolete, delete them and restart the agent";
      throw new TriremeError("Conflict", `${target} contains files of another program; ${fix}`);
    }
    await runTool("mount", ["--bind", source, target]);
  }
}

/** Removes the mounts of {@link mountLogs} and their mount points. The logs stay in the data directory. */
export async function unmountLogs(dir: string, varLogs = [VAR_LOG, privateVarLog(dir)]): Promise<void> {
  for (const varLog of varLogs) {
    for (const folder of FOLDERS) {
      const target = join(varLog, folder);
      if (!isSameFile(join(dir, folder), target) && !isStaleMount(target)) continue;
      await runTool("umount", ["--lazy", target]);
      // The administrator may have mounted or linked the directory before.
      ignoringSync(["EBUSY", "ENOTDIR", "ENOTEMPTY"], () => rmdirSync(target));
    }
  }
}

const statOf = (path: string): Stats | undefined => statSync(path, { throwIfNoEntry: false });

function isSameFile(a: string, b: string): boolean {
  const first = statOf(a);
  const second = statOf(b);
  return first !== undefined && first.dev === second?.dev && first.ino === second.ino;
}

/** Whether a directory is the mount of a deleted one, for example after the data directory was deleted by hand. */
function isStaleMount(path: string): boolean {
  return statOf(path)?.nlink === 0;
}
