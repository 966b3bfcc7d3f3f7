/** Selects the project whose backups are verified next. Pure. */
import { type PersistentVolume, type Project, type ProjectClone, parseTime } from "@trireme/api";
import { isFuture } from "@trireme/base";
import type { Sample } from "@trireme/bus";
import { backupNodeOf, isFinishedVerification, snapshotsOf } from "@trireme/contracts";

export interface Scheduling {
  readonly projects: readonly Project[];
  readonly clones: readonly ProjectClone[];
  readonly volumes: readonly PersistentVolume[];
  /** The ready nodes, with their allocatable memory in bytes. */
  readonly nodes: readonly { readonly name: string; readonly memory: number; readonly sample: Sample | undefined }[];
  readonly days: number;
  readonly now: number;
}

const DAY_MS = 86_400_000;
/** At most one verification is requested in each interval. */
export const INTERVAL_MS = 30 * 60_000;
/** A copy may raise the use of a node's disk and memory to this share. */
const MAX_SHARE = 0.75;

/**
 * Returns a project that is due, has backups and fits. A new project is due after a day. Projects take turns, and wait
 * at most a day for another verification, since a tenant can stay due or keep its verification from ending.
 */
export function nextVerification(scheduling: Scheduling): string | undefined {
  const { clones, days, now, projects } = scheduling;
  const verifications = clones.filter(({ spec }) => spec.verify);
  const waitMs = verifications.every(isFinishedVerification) ? 0 : DAY_MS;
  const createdAt = ({ metadata }: Project | ProjectClone): number => {
    const time = parseTime(metadata.creationTimestamp ?? "") ?? now;
    return isFuture(time, now) ? 0 : time;
  };
  const dueAt = (project: Project): number => {
    const own = verifications.filter(({ metadata }) => metadata.namespace === project.metadata.name);
    // The cause of a failure or a refusal may have been repaired.
    const next = own.map((one) => createdAt(one) + (one.status?.phase === "Verified" ? days : 1) * DAY_MS);
    return Math.max(createdAt(project) + DAY_MS, ...next);
  };
  const due = projects.filter(
    (one) => !one.spec.suspend && one.status?.phase !== "Suspended" && dueAt(one) + waitMs <= now,
  );
  const names = due.map(({ metadata }) => metadata.name).filter((name) => fits(scheduling, name));
  return names.toSorted()[Math.floor(now / INTERVAL_MS) % names.length];
}

/** A copy has its volumes on the nodes of the original, and is assumed to need as much memory there. */
function fits({ nodes, volumes }: Scheduling, project: string): boolean {
  const saved = volumes.filter(
    (one) => one.status?.phase === "Bound" && one.spec.claimRef?.namespace === project && snapshotsOf(one)[0]?.bytes,
  );
  if (saved.length === 0 || !saved.every((one) => nodes.some(({ name }) => name === backupNodeOf(one)))) return false;
  return nodes.every(({ name, memory, sample }) => {
    const own = saved.filter((one) => backupNodeOf(one) === name);
    const bytes = own.reduce((sum, one) => sum + snapshotsOf(one)[0]!.bytes!, 0);
    const pods = Object.entries(sample?.pods ?? {}).filter(([key]) => key.startsWith(`${project}/`));
    const used = pods.reduce((sum, [, usage]) => sum + usage.memoryBytes, 0);
    const { disk, memoryBytes = 0 } = sample ?? {};
    const hasDisk = bytes === 0 || (disk !== undefined && disk.usedBytes + bytes <= MAX_SHARE * disk.capacityBytes);
    return hasDisk && (used === 0 || memoryBytes + used <= MAX_SHARE * memory);
  });
}
