/**
 * A volume with `max_loss` continues from a copy on another node once its own node is lost. The agent's
 * storage/DESIGN.md has the argument for the bound.
 */
import { type CopyRecord, type FreshCopy, MAX_LOSS, type PersistentVolume } from "@trireme/api";
import { LOCAL_PATH_PROVISIONER } from "./local-path.ts";
import { homeOf, recordOf } from "./record.ts";
import { generationOf } from "./standbys.ts";

export type { CopyRecord, FreshCopy };

const UNITS: Readonly<Record<string, number>> = { h: 3600_000, m: 60_000, s: 1000 };
const MAX_LOSS_MS = { min: 60_000, max: 24 * 3600_000 };
export const MAX_LOSS_RANGE = "from 1m to 24h";

/** Parses a value such as `90s` or `2m` into milliseconds. Returns undefined if it is malformed or out of range. */
export function parseMaxLoss(text = ""): number | undefined {
  const [, count, unit = ""] = /^(\d{1,5})([hms])$/.exec(text) ?? [];
  const ms = Number(count) * (UNITS[unit] ?? Number.NaN);
  return ms >= MAX_LOSS_MS.min && ms <= MAX_LOSS_MS.max ? ms : undefined;
}

/** Formats whole seconds, given in milliseconds, in the largest unit that divides them. */
export function formatMaxLoss(ms: number): string {
  const [unit, size] = Object.entries(UNITS).find(([, one]) => ms % one === 0) ?? ["s", 1000];
  return `${ms / size}${unit}`;
}

/** Returns the limit in milliseconds, or undefined if the volume has none or is of a kind that cannot keep one. */
export function maxLossOf(volume: PersistentVolume): number | undefined {
  const { annotations = {}, deletionTimestamp } = volume.metadata;
  const isLocalPath = annotations["pv.kubernetes.io/provisioned-by"] === LOCAL_PATH_PROVISIONER;
  if (!isLocalPath || volume.status?.phase !== "Bound" || deletionTimestamp || generationOf(volume)) return undefined;
  return parseMaxLoss(annotations[MAX_LOSS]);
}

export function copyRecordOf(volume: PersistentVolume): CopyRecord {
  return recordOf(volume).copies?.fresh ?? {};
}

/** Returns the volume's copy if it lacks at most `max_loss` of writes, however long the volume's node stays away. */
export function freshCopyOf(volume: PersistentVolume): FreshCopy | undefined {
  const { copy, fenceMs = Infinity } = copyRecordOf(volume);
  const isElsewhere = copy?.holder !== homeOf(volume);
  return isElsewhere && fenceMs <= (maxLossOf(volume) ?? -1) ? copy : undefined;
}

/** Returns the command that continues from a copy of any age. */
export function copyRestoreCommand({ spec: { claimRef } }: PersistentVolume, { holder, id }: FreshCopy): string {
  return `tri volume restore ${claimRef?.name} -p ${claimRef?.namespace} --snapshot ${id} --node ${holder}`;
}
