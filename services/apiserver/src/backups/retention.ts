/** Decides which backups are deleted. Pure. */
import type { Cutoff } from "@trireme/base";
import { SNAPSHOT_TAGS } from "@trireme/contracts";
import type { HeldSnapshot } from "@trireme/machine";

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

/** Up to each age, one scheduled backup per interval is kept. Each interval is a multiple of the previous one. */
const TIERS = [
  { age: 30 * MINUTE, interval: 1 },
  { age: 3 * HOUR, interval: 10 * MINUTE },
  { age: DAY, interval: HOUR },
  { age: Infinity, interval: DAY },
];

/** A move needs its draft until the target has downloaded it, which may take this long. */
const DRAFT_MS = 12 * HOUR;

/** A copy of a volume with `max_loss` arrives before its volume names it. */
const FRESH_MS = 5 * MINUTE;

type Dated = Pick<HeldSnapshot, "at" | "arrivedAt" | "tags"> & { readonly id?: string };

/** The cutoffs of all periods, in milliseconds since the epoch. */
export interface Policy {
  readonly expiredBefore: number;
  readonly draftsBefore: number;
  readonly freshBefore: number;
  /** The ids of the copies that volumes with `max_loss` name. */
  readonly freshCopies: readonly string[];
  /** The start of each of {@link TIERS}. */
  readonly tiersFrom: readonly number[];
}

/** `keepDays` is -1 for no limit. */
export function policyOf(keepDays: number, cutoff: Cutoff, freshCopies: readonly string[] = []): Policy {
  const before = (periodMs: number): number => Math.max(0, cutoff(periodMs));
  return {
    expiredBefore: keepDays === -1 ? 0 : before(keepDays * DAY),
    draftsBefore: before(DRAFT_MS),
    freshBefore: before(FRESH_MS),
    freshCopies,
    tiersFrom: TIERS.map(({ age }) => before(age)),
  };
}

/** Returns a policy that keeps all backups, for a destination that is turned off. */
export function onlyFresh({ freshBefore, freshCopies }: Policy): Policy {
  return { ...policyOf(-1, () => 0), freshBefore, freshCopies };
}

/**
 * Takes the snapshots of each volume of a project, and returns those to delete. An instant that one volume keeps is
 * kept by all, so sets stay whole. Each interval keeps its first arrival, which no later snapshot can displace.
 */
export function expiredSnapshots<T extends Dated>(volumes: readonly (readonly T[])[], policy: Policy): T[][] {
  const complete = volumes.map((all) =>
    all.filter((one) => !isDraft(one)).toSorted((a, b) => a.arrivedAt - b.arrivedAt),
  );
  const sets = Map.groupBy(complete.flat(), ({ at }) => at);
  const larger = (a: T, b: T): T => (sets.get(b.at)!.length > sets.get(a.at)!.length ? b : a);
  const kept = new Set<number | undefined>();
  for (const snapshots of complete) {
    const current = snapshots.filter(({ arrivedAt }) => !isExpired(arrivedAt, policy));
    // The state at the start of the period. Otherwise one false snapshot would expire the last good one.
    kept.add(snapshots.findLast(({ arrivedAt }) => isExpired(arrivedAt, policy))?.at);
    kept.add(current.at(-1)?.at);
    // In a copy of a directory or bucket, the snapshots have arrived in any order.
    kept.add(snapshots.reduce((newest, { at }) => Math.max(newest, at), -Infinity));
    for (const { at, tags } of current) if (!tags.includes(SNAPSHOT_TAGS.scheduled)) kept.add(at);
    for (const group of Map.groupBy(current, ({ at }) => intervalOf(at, policy)).values()) {
      kept.add(group[0]!.at);
      // The first instant may lack a volume whose upload failed.
      kept.add(group.reduce(larger).at);
    }
  }
  const isOver = (one: T): boolean =>
    one.arrivedAt < (isFresh(one) ? policy.freshBefore : policy.draftsBefore) && !isInUse(one, policy);
  return volumes.map((all) => all.filter((one) => (isDraft(one) ? isOver(one) : !kept.has(one.at))));
}

/** Whether a volume would continue from this snapshot. */
export function isInUse({ id = "" }: Dated, { freshCopies }: Policy): boolean {
  return freshCopies.includes(id);
}

export function isFresh({ tags }: Dated): boolean {
  return tags.includes(SNAPSHOT_TAGS.fresh);
}

/** Whether a repository has the newest snapshot among the copies of one volume on all nodes. */
export function isNewestCopy(snapshots: readonly Dated[], copies: readonly (readonly Dated[])[]): boolean {
  const newest = (all: readonly Dated[]): number =>
    all.reduce((max, one) => (isDraft(one) ? max : Math.max(max, one.at)), 0);
  return copies.every((other) => newest(other) <= newest(snapshots));
}

export function isExpired(time: number, { expiredBefore }: Policy): boolean {
  return time < expiredBefore;
}

function intervalOf(at: number, { tiersFrom }: Policy): string {
  const { interval } = TIERS.at(tiersFrom.findIndex((from) => at >= from))!;
  return `${interval} ${Math.floor(at / interval)}`;
}

export function isDraft({ tags }: Dated): boolean {
  return tags.includes(SNAPSHOT_TAGS.draft);
}
