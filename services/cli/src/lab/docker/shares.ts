/** The files and folders of this machine that the container has at the same path. */
import { existsSync, mkdirSync, readFileSync, realpathSync, statSync } from "node:fs";
import { homedir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { writePrivateFile } from "@trireme/pki";
import { cliError } from "../../shared/errors/problem.ts";
import type { ClusterPlan } from "../local/cluster-plan.ts";
import type { Progress } from "../../shared/progress.ts";

/** Inode numbers by path. A mount keeps showing the old folder after that was deleted and created again. */
export type Shares = Readonly<Record<string, number>>;

/** The paths that a project mounts. */
export interface Mounts {
  /** The folder of the compose project. */
  readonly project?: string | undefined;
  /** Bind mounts, which always refer to this machine. */
  readonly binds: readonly string[];
  /** hostPath volumes, which refer to the node's files. They add no share. */
  readonly hostPaths: readonly string[];
}

/** The container needs its own version of these. */
const RESERVED =
  "/bin /dev /etc /lib /lib64 /opt/trireme /proc /run /sbin /sys /usr /var/lib/cni /var/lib/trireme /var/run".split(
    " ",
  );

const isWithin = (path: string, folder: string): boolean => `${path}/`.startsWith(join(folder, "/"));

/** Returns a path, and the path that it leads to through links. The container needs both. */
function withTarget(path: string): string[] {
  const real = (one: string): string => (existsSync(one) ? realpathSync(one) : join(real(dirname(one)), basename(one)));
  return [resolve(path), real(resolve(path))];
}

function canShare(path: string): boolean {
  return !withTarget(path).some((one) => RESERVED.some((own) => isWithin(one, own) || isWithin(own, one)));
}

export function isShared(shares: Shares, path: string): boolean {
  const current = Object.keys(shares).filter((one) => statSync(one, { throwIfNoEntry: false })?.ino === shares[one]);
  return withTarget(path).every((one) => current.some((folder) => isWithin(one, folder)));
}

/**
 * Returns the earlier shares with the home folder and the bind mounts. Creates a missing folder that must be
 * shared by itself, as Docker does.
 */
export function chooseShares(earlier: Shares, mounts: Mounts, note: Progress["note"], home = homedir()): Shares {
  for (const path of Object.keys(earlier).filter((one) => !existsSync(one))) {
    note(`warning: ${path} no longer exists, so pods cannot mount it`);
  }
  const { project, binds } = mounts;
  // The whole project is shared, so that a further bind mount needs no restart.
  const projects = project !== undefined && binds.some((path) => isWithin(path, project)) ? [project] : [];
  const existing = [home, ...Object.keys(earlier), ...projects].filter(existsSync);
  const all = [...existing, ...binds].filter(canShare).flatMap(withTarget).toSorted();
  const outermost = all.filter((path) => !all.some((other) => other !== path && isWithin(path, other)));
  for (const path of outermost) if (!existsSync(path)) mkdirSync(path, { recursive: true });
  return Object.fromEntries(outermost.map((path) => [path, statSync(path).ino]));
}

/** Throws for a bind mount that is not shared, and warns of such a hostPath. */
export function checkMounts(shares: Shares, { binds, hostPaths }: Mounts, note: Progress["note"]): void {
  const path = binds.find((one) => !isShared(shares, one));
  if (path !== undefined) {
    throw cliError("usage", `${path} is not shared with the Docker container of the cluster`, {
      place: path,
      fix: canShare(path)
        ? "run `tri up` with the same files, which shares it and restarts the cluster"
        : "the container needs its own files at this path; mount a copy from the project's folder",
    });
  }
  for (const one of new Set(hostPaths)) {
    if (!isShared(shares, one)) note(`warning: hostPath ${one} is in the cluster's container, not on this machine`);
  }
}

/** Returns the hostPath volumes anywhere in objects. */
export function hostPathsIn(value: unknown): string[] {
  if (typeof value !== "object" || value === null) return [];
  const path = (value as { hostPath?: { path?: unknown } }).hostPath?.path;
  return typeof path === "string" ? [path] : Object.values(value).flatMap(hostPathsIn);
}

export function readShares({ dir }: ClusterPlan): Shares {
  return existsSync(`${dir}/shares.json`) ? (JSON.parse(readFileSync(`${dir}/shares.json`, "utf8")) as Shares) : {};
}

export function writeShares({ dir }: ClusterPlan, shares: Shares): void {
  writePrivateFile(`${dir}/shares.json`, `${JSON.stringify(shares, null, 2)}\n`);
}
