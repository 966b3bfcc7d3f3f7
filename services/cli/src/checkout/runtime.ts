/** Chooses the runtime of a command, and downloads the pinned one into a checkout. See deploy/runtime/README.md. */
import { existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { ignoringSync } from "@trireme/base";
import { RUNTIME_PARTS, type RuntimePart, runtimeSetting, searchPath } from "@trireme/machine";
import { tryProgram } from "@trireme/system";
import { cliError } from "../shared/errors/problem.ts";
import { repoRoot } from "../shared/host/programs.ts";
import type { Progress } from "../shared/progress.ts";
import { maySetUp } from "./checkout.ts";
import { noteWarnings } from "./step.ts";

/** A failed download is repeated only after this time, for other pins, or with TRIREME_RUNTIME=pinned. */
const RETRY_AFTER_MS = 24 * 3_600_000;

const USING_SYSTEM = "using the system's containerd, runc, CNI plugins and nats-server";

const TITLES = { core: "the pinned runtime", backup: "the pinned restic and rclone" };

interface Lock {
  readonly npmPackages: { readonly "Linux x86_64": { readonly version: string } };
  readonly [architecture: string]: unknown;
}

function readLock(): Lock {
  return JSON.parse(readFileSync(`${repoRoot()}/deploy/runtime/lock.json`, "utf8")) as Lock;
}

/** Returns the version of Node that is pinned for Linux. */
export function pinnedNodeVersion(): string {
  return readLock().npmPackages["Linux x86_64"].version;
}

function nativeArch(): string | undefined {
  return process.platform === "linux" ? process.arch.replace("x64", "amd64") : undefined;
}

const folderOf = (arch: string): string => `${repoRoot()}/.tools/runtime-${arch}`;

/** Makes this process and its children use the system's runtime. */
export function useSystemRuntime(): void {
  process.env.TRIREME_RUNTIME = "system";
  process.env.PATH = searchPath();
}

/**
 * Downloads the pinned runtime into a checkout, unless it is current or the system's is chosen. After a failure it
 * prints one line, and keeps an earlier download or chooses the system's. It throws only with TRIREME_RUNTIME=pinned.
 * restic and rclone are downloaded only `withBackup`, and then renewed with the other programs. `arch` is that of the
 * Linux that runs them: by default this machine, and none on other systems.
 */
export async function provideRuntime(
  progress: Progress,
  { withBackup = false, arch = nativeArch() } = {},
): Promise<void> {
  if (!maySetUp() || arch === undefined) return;
  if (runtimeSetting() === "system") return progress.note(`${USING_SYSTEM}; TRIREME_RUNTIME=pinned changes that`);
  let reason = await download("core", arch, progress);
  if (withBackup || existsSync(`${folderOf(arch)}/${RUNTIME_PARTS.backup}`))
    reason ??= await download("backup", arch, progress);
  process.env.PATH = searchPath();
  if (reason === undefined) return;
  if (existsSync(`${folderOf(arch)}/${RUNTIME_PARTS.core}`)) {
    return progress.note(`using the runtime of an earlier download: ${reason}`);
  }
  if (runtimeSetting() === "pinned") {
    throw cliError("download-failed", reason, {
      place: "TRIREME_RUNTIME=pinned",
      fix: "check the network, renew the pins with ./tri dev runtime, or unset the variable",
    });
  }
  useSystemRuntime();
  progress.note(`${USING_SYSTEM}: ${reason}`);
}

/** Returns why the checkout does not have the programs that its lock file pins. */
async function download(part: RuntimePart, arch: string, progress: Progress): Promise<string | undefined> {
  const folder = folderOf(arch);
  const all = readLock()[arch] as readonly { part?: RuntimePart }[] | undefined;
  if (all === undefined) return `none are pinned for ${arch}`;
  const pins = JSON.stringify(all.filter((pin) => (pin.part ?? "core") === part));
  const read = (path: string): string => (existsSync(path) ? readFileSync(path, "utf8") : "");
  if (read(`${folder}/${RUNTIME_PARTS[part]}`) === pins) return undefined;
  const record = `${folder}.failed`;
  // An offline attempt skips the archive.
  const attempt = `${pins} ${process.env.TRIREME_OFFLINE ?? ""}`;
  const [failedAttempt, failure] = read(record).split("\n");
  const isRecent = failedAttempt === attempt && Date.now() - statSync(record).mtimeMs < RETRY_AFTER_MS;
  if (isRecent && runtimeSetting() === undefined) return `${failure} (TRIREME_RUNTIME=pinned tries again)`;
  const command = [process.execPath, `${repoRoot()}/deploy/runtime/fetch.ts`, part, arch];
  const { code, stderr } = await progress.step(`download ${TITLES[part]}`, () => tryProgram(command));
  const [cause] = noteWarnings(stderr, progress);
  if (code === 0) return undefined;
  const reason = `failed to download ${TITLES[part]}: ${cause || `exit code ${code}`}`;
  // In a checkout that this user cannot write, each attempt fails at once.
  ignoringSync(["EACCES", "ENOENT", "ENOSPC", "EROFS"], () => writeFileSync(record, `${attempt}\n${reason}`));
  return reason;
}
