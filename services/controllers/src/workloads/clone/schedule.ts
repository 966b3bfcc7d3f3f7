/** Selects the project whose backups are verified next. Pure. */
import { type PersistentVolume, type Project, type ProjectClone, parseTime } from "@trireme/api";
import { isFuture } from "@trireme/base";
import type { Sample } from "@trireme/bus";
import { backupNodeOf, isFinishedVerification, isSuspendedProject, isVerifiable } from "@trireme/contracts";

export interface Scheduling {
  readonly projects: readonly Project[];
  readonly clones: readonly ProjectClone[];
  readonly volumes: readonly PersistentVolume[];
  readonly nodes: readonly ReadyNode[];
  readonly days: number;
  readonly now: number;
}

interface ReadyNode {
  readonly name: string;
  /** The memory of the machine, and the part that pods may use, in bytes. */
  readonly capacity: number;
  readonly allocatable: number;
  readonly sample: Sample | undefined;
}

const DAY_MS = 86_400_000;
/** At most one verification is requested in each interval. */
export const INTERVAL_MS = 30 * 60_000;
/** A copy may raise the memory of a node's pods, and that of its machine, to this share of the limit. */
const MAX_SHARE = 0.9;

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
  const due = projects.filter((one) => !isSuspendedProject(one) && dueAt(one) + waitMs <= now);
  const names = due.map(({ metadata }) => metadata.name).filter((name) => fits(scheduling, name));
  return names.toSorted()[Math.floor(now / INTERVAL_MS) % names.length];
}

/**
 * A copy has its volumes on the nodes of the original, and is assumed to need as much memory there. The disk is no
 * condition: only a node can tell how much of it is garbage, and a restore without room fails with that reason.
 */
function fits({ nodes, volumes }: Scheduling, project: string): boolean {
  const saved = volumes.filter((one) => one.spec.claimRef?.namespace === project && isVerifiable(one));
  if (saved.length === 0 || !saved.every((one) => nodes.some(({ name }) => name === backupNodeOf(one)))) return false;
  return nodes.every(({ allocatable, capacity, sample }) => {
    const memoryOf = (prefix: string): number =>
      Object.entries(sample?.pods ?? {})
        .filter(([key]) => key.startsWith(prefix))
        .reduce((sum, [, usage]) => sum + usage.memoryBytes, 0);
    const free = Math.min(MAX_SHARE * allocatable - memoryOf(""), MAX_SHARE * capacity - (sample?.memoryBytes ?? 0));
    return memoryOf(`${project}/`) <= Math.max(0, free);
  });
}
