/** The load of a round, and the line that records it. Pure. */
import type { Visit } from "./visitors.ts";

export const QUIET_SECONDS = 10;
export const QUIET_RATE = 7;
export const RUSH_RATE = 70;
/** The fewest replicas that serve more than arrives in the rush. */
export const ENOUGH = 8;

export const SYSTEMS = ["Trireme", "Kubernetes' rules"] as const;

/** One step of load. Each list has an entry for each second, and begins {@link QUIET_SECONDS} before the step. */
export interface Round {
  readonly system: (typeof SYSTEMS)[number];
  /** The seconds from the step until {@link ENOUGH} replicas are ready, or the length of the rush if they never are. */
  readonly secondsToEnough: number;
  /** The share of the rush's visitors who left or received an error. */
  readonly failedPercent: number;
  readonly arrivals: readonly number[];
  readonly answers: readonly number[];
  /** The failed requests, by the second of their arrival. */
  readonly failed: readonly number[];
  /** The ready replicas at the end of the second. */
  readonly ready: readonly number[];
}

/** The number of ready replicas, `at` seconds after the start of the load. */
export interface Size {
  readonly at: number;
  readonly ready: number;
}

/** Returns the arrivals of each second. */
export function ratesOf(rushSeconds: number): number[] {
  return Array.from({ length: QUIET_SECONDS + rushSeconds }, (_, i) => (i < QUIET_SECONDS ? QUIET_RATE : RUSH_RATE));
}

export function roundOf(system: Round["system"], visits: readonly Visit[], sizes: readonly Size[]): Round {
  const length = Math.floor(visits.at(-1)!.arrivedAt) + 1;
  const perSecond = (times: readonly number[]): number[] =>
    Array.from({ length }, (_, second) => times.filter((time) => Math.floor(time) === second).length);
  const isFailed = ({ answeredAt }: Visit): boolean => answeredAt === undefined;
  const rush = visits.filter(({ arrivedAt }) => arrivedAt >= QUIET_SECONDS);
  const enoughAt = Math.min(length, sizes.find(({ ready }) => ready >= ENOUGH)?.at ?? length);
  return {
    system,
    secondsToEnough: Number((enoughAt - QUIET_SECONDS).toFixed(1)),
    failedPercent: Number(((100 * rush.filter(isFailed).length) / rush.length).toFixed(2)),
    arrivals: perSecond(visits.map(({ arrivedAt }) => arrivedAt)),
    answers: perSecond(visits.flatMap(({ answeredAt }) => answeredAt ?? [])),
    failed: perSecond(visits.filter(isFailed).map(({ arrivedAt }) => arrivedAt)),
    ready: Array.from({ length }, (_, second) => (sizes.findLast(({ at }) => at <= second + 1) ?? sizes[0]!).ready),
  };
}
