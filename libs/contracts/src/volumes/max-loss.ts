/**
 * A volume with `max_loss` continues from a copy on another node once its own node is lost. The agent's
 * storage/DESIGN.md has the argument for the bound.
 */
import {
  FRESH_COPY,
  HOSTNAME_LABEL,
  type KubeObject,
  MAX_LOSS,
  type Node,
  type PersistentVolume,
  SET_ASIDE,
  formatTime,
  parseTime,
} from "@trireme/api";
import { tryParseJson } from "@trireme/base";
import { LOCAL_PATH_PROVISIONER } from "./local-path.ts";
import type { LostWrites } from "./replacement.ts";
import { generationOf } from "./standbys.ts";

const UNITS: Readonly<Record<string, number>> = { h: 3600_000, m: 60_000, s: 1000 };
const MAX_LOSS_MS = { min: 60_000, max: 24 * 3600_000 };
export const MAX_LOSS_RANGE = "from 1m to 24h";
/** The folder in a node's local-path root for the data of volumes that have left the node while it was lost. */
export const SET_ASIDE_FOLDER = "_set-aside";
/** The folders that a node reports. The others follow once these are deleted. */
export const MAX_SET_ASIDE = 50;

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

/** A snapshot that no list of backups shows. */
export interface FreshCopy {
  readonly id: string;
  /** When the volume last had this content, in milliseconds since the epoch, by the clock of its node. */
  readonly at: number;
  readonly bytes: number;
  readonly holder: string;
}

/** The value of {@link FRESH_COPY}. */
export interface CopyRecord {
  readonly copy?: FreshCopy | undefined;
  /** The node kills the volume's writers this long after the copy's instant, unless it has replaced this record. */
  readonly fenceMs?: number | undefined;
  /** Why the last attempt has failed. */
  readonly problem?: string | undefined;
  /** The resourceVersion of the volume before this record. */
  readonly revision?: number | undefined;
}

/** Returns the well-formed parts of the record, which a node has written. */
export function copyRecordOf({ metadata }: KubeObject): CopyRecord {
  const { copy, fenceMs, problem, revision } = (tryParseJson(metadata.annotations?.[FRESH_COPY] ?? "{}") ??
    {}) as CopyRecord;
  const { at, bytes, holder, id } = copy ?? {};
  const isCount = (one: unknown): one is number => Number.isInteger(one) && Number(one) >= 0 && Number(one) < 1e15;
  const isName = (one: unknown): one is string => typeof one === "string" && /^[a-z0-9][a-z0-9.-]{0,252}$/.test(one);
  return {
    ...(isName(id) && isName(holder) && isCount(at) && isCount(bytes) && { copy: { id, at, bytes, holder } }),
    ...(isCount(fenceMs) && isCount(revision) && { fenceMs, revision }),
    ...(typeof problem === "string" && { problem }),
  };
}

/** Returns the volume's copy if it lacks at most `max_loss` of writes, however long the volume's node stays away. */
export function freshCopyOf(volume: PersistentVolume): FreshCopy | undefined {
  const { copy, fenceMs = Infinity } = copyRecordOf(volume);
  const isElsewhere = copy?.holder !== volume.metadata.labels?.[HOSTNAME_LABEL];
  return isElsewhere && fenceMs <= (maxLossOf(volume) ?? -1) ? copy : undefined;
}

/** Returns the command that continues from a copy of any age. */
export function copyRestoreCommand({ spec: { claimRef } }: PersistentVolume, { holder, id }: FreshCopy): string {
  return `tri volume restore ${claimRef?.name} -n ${claimRef?.namespace} --snapshot ${id} --node ${holder}`;
}

/** Returns the name of the folder in {@link SET_ASIDE_FOLDER} that has the writes which a failover has left behind. */
export function setAsideName(volume: string, { from, to }: LostWrites): string {
  return [volume, formatTime(from), formatTime(to)].join("_");
}

/** Returns undefined for a name that {@link setAsideName} has not made. */
export function parseSetAsideName(name: string): ({ volume: string } & Omit<LostWrites, "node">) | undefined {
  const [volume = "", from, to] = name.split("_").map((part, index) => (index === 0 ? part : parseTime(part)));
  return typeof from === "number" && typeof to === "number" ? { volume: String(volume), from, to } : undefined;
}

/** Returns the writes to a volume that a node has set aside after failovers. */
export function setAsideOn({ metadata }: Node, volume: string): LostWrites[] {
  return (metadata.annotations?.[SET_ASIDE]?.split(",", MAX_SET_ASIDE) ?? []).flatMap((name) => {
    const found = parseSetAsideName(name);
    return found?.volume === volume ? { node: metadata.name, from: found.from, to: found.to } : [];
  });
}
