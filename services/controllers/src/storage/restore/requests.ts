/** What ProjectRestores and NodeRecoveries share: each runs once, and keeps its outcome. Pure. */
import { type NodeRecovery, type ProjectRestore, findCondition, formatTime, isConditionTrue } from "@trireme/api";

type Request = ProjectRestore | NodeRecovery;

/** The finished objects that are kept: for each namespace, or for the cluster. */
const MAX_FINISHED = 20;
/** A request that has not started by then fails, since its author no longer expects it to replace data. */
const START_TIMEOUT_MS = 300_000;

export const isFinished = ({ status }: Request): boolean => isConditionTrue(status, "Finished");

export const isExpired = ({ metadata }: Request, now: number): boolean =>
  now - Date.parse(metadata.creationTimestamp ?? "") > START_TIMEOUT_MS;

/** Returns the unfinished requests, with the one that has started first, and the finished ones beyond the limit. */
export function sortRequests<T extends Request>(all: readonly T[]): { open: T[]; surplus: T[] } {
  const createdAt = ({ metadata }: T): string => metadata.creationTimestamp ?? "";
  const oldestFirst = all.toSorted((a, b) => createdAt(a).localeCompare(createdAt(b)));
  const open = oldestFirst.filter((one) => !isFinished(one));
  open.sort((a, b) => Number(!a.status?.phase) - Number(!b.status?.phase));
  return { open, surplus: oldestFirst.filter(isFinished).slice(0, -MAX_FINISHED) };
}

/** Returns the status after a change, with its condition `Finished`. */
export function statusWith<T extends Request>(
  { status }: T,
  change: NonNullable<T["status"]>,
  now: number,
): NonNullable<T["status"]> {
  const next = { ...status, ...change };
  const value = next.phase === "Succeeded" || next.phase === "Failed" ? "True" : "False";
  const lastTransitionTime = findCondition(status, "Finished", value)?.lastTransitionTime ?? formatTime(now);
  const condition = { type: "Finished", status: value, reason: next.phase ?? "", message: "", lastTransitionTime };
  return { ...next, conditions: [condition] };
}
