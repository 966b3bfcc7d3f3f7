import {
  type Node,
  type PersistentVolume,
  type PersistentVolumeClaim,
  type Project,
  type ProjectBackup,
  isNodeReady,
  parseTime,
} from "@trireme/api";
import { type Cutoff, type ErrorReason, isFuture } from "@trireme/base";
import { type ClusterSettings, backupNodeOf, epochCheckProblem, mayBackUp } from "@trireme/contracts";

/** Observed state of a namespace. Times are milliseconds since the epoch. */
export interface Observed {
  readonly backups: readonly ProjectBackup[];
  /** The running backups of all namespaces. */
  readonly running: readonly ProjectBackup[];
  /** The claims that backups include. */
  readonly members: readonly Member[];
  readonly project: Project | undefined;
  readonly isRestoring: boolean;
  readonly node: (name: string) => Node | undefined;
  readonly settings: ClusterSettings;
  readonly now: number;
  readonly cutoff: Cutoff;
}

export interface Member {
  readonly claim: PersistentVolumeClaim;
  readonly volume: PersistentVolume;
}

export interface Failure {
  readonly reason: ErrorReason;
  readonly message: string;
}

export function nodeFailure({ node }: Observed, name: string): Failure | undefined {
  const found = node(name);
  if (found === undefined || !isNodeReady(found))
    return { reason: "NodeUnavailable", message: `node "${name}" is not available` };
  return undefined;
}

/** Returns why a volume cannot be saved now. */
export function obstacleOf(observed: Observed, volume: PersistentVolume): Failure | undefined {
  if (!mayBackUp(volume))
    return { reason: "VolumeBusy", message: epochCheckProblem(volume) ?? "its data is being replaced or moved" };
  return nodeFailure(observed, backupNodeOf(volume) ?? "");
}

/** Parses a time. One that a wrong clock has dated in the future counts as long ago, so that it delays nothing. */
export function pastTime(text: string | undefined, now: number): number {
  const time = parseTime(text ?? "") ?? 0;
  return isFuture(time, now) ? 0 : time;
}
