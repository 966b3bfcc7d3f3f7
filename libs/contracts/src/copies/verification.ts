/** A verification of backups is a ProjectClone with `spec.verify`. */
import {
  BACKUP_VERIFY,
  type KubeObject,
  type PersistentVolume,
  type Project,
  type ProjectClone,
  parseTime,
} from "@trireme/api";
import { snapshotsOf } from "../volumes/snapshots.ts";

const UNITS = [
  ["day", 86_400_000],
  ["hour", 3_600_000],
  ["minute", 60_000],
] as const;

export function verificationOf(project: string, suffix: string): ProjectClone {
  return { metadata: { namespace: project, name: `${project.slice(0, 50)}-verify-${suffix}` }, spec: { verify: true } };
}

export const isFinishedVerification = ({ spec, status }: ProjectClone): boolean =>
  spec.verify === true && status?.completionTime !== undefined;

/** Whether a verification has shown that the backups are good, or that they are damaged. */
export const isConclusive = ({ status }: ProjectClone): boolean =>
  status?.phase === "Verified" || status?.phase === "Failed";

/** Whether a workload's project has opted out of the periodic verification. */
export const skipsVerification = ({ metadata }: KubeObject): boolean =>
  metadata.annotations?.[BACKUP_VERIFY] === "false";

/** A project that is down is not verified. */
export const isSuspendedProject = ({ spec, status }: Project): boolean =>
  spec.suspend === true || status?.phase === "Suspended";

/** Whether a volume has a backup with data. A project without such a volume is not verified. */
export const isVerifiable = (volume: PersistentVolume): boolean =>
  volume.status?.phase === "Bound" && Boolean(snapshotsOf(volume)[0]?.bytes);

const endOf = ({ status }: ProjectClone): number => parseTime(status?.completionTime ?? "") ?? 0;

/** Returns the finished verifications among `clones`, newest first. */
export function finishedVerifications(clones: readonly ProjectClone[]): ProjectClone[] {
  return clones.filter(isFinishedVerification).toSorted((a, b) => endOf(b) - endOf(a));
}

/**
 * Describes the last verification among the clones of one project, such as "restored successfully 2 days ago, in 41 s".
 * Returns undefined if none has finished. `now` is in milliseconds since the epoch.
 */
export function verificationText(clones: readonly ProjectClone[], now: number): string | undefined {
  const [last] = finishedVerifications(clones);
  if (last === undefined) return undefined;
  const { phase, message = "", startTime = "" } = last.status!;
  const [unit, ms] = UNITS.find(([, length]) => now - endOf(last) >= length) ?? [];
  const count = Math.floor((now - endOf(last)) / (ms ?? 1));
  const when = unit === undefined ? "just now" : `${count} ${unit}${count === 1 ? "" : "s"} ago`;
  if (phase !== "Verified")
    return `${phase === "Failed" ? "failed to restore" : "could not be verified"} ${when}: ${message.split("\n")[0]}`;
  const seconds = Math.round((endOf(last) - (parseTime(startTime) ?? 0)) / 1000);
  return `restored successfully ${when}, in ${seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`}`;
}
