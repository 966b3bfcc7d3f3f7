/** One command of a user, and the questions that the oracle puts to the ledger about it. Pure. */
import type { Ledger, Run, Visit } from "./ledger.ts";
import { type Version, addressesOf } from "./versions.ts";

/** A line of a plan. */
export interface Sentence {
  readonly subject: string;
  readonly text: string;
}

export interface Step {
  readonly command: string;
  /** The version that was applied before the command, and the one that it requests. */
  readonly from: Version;
  readonly to: Version;
  readonly plan: readonly Sentence[];
  /** What the command has reported. A failed release was `undone` or refused, or it `stays`. */
  readonly outcome: "released" | "undone" | "stays";
  readonly startedAt: number;
  readonly endedAt: number;
}

/** A step, from its start until `now`. */
export interface Evidence extends Step {
  readonly ledger: Ledger;
  readonly now: number;
  /** All steps so far, including this one. */
  readonly steps: readonly Step[];
}

/** Returns the version that a step has left applied. */
export const appliedBy = ({ from, outcome, to }: Step): Version => (outcome === "undone" ? from : to);

/** Returns the versions whose routes may serve before a step. A failed release that stays may have left the old ones. */
export function routedVersions({ from, steps }: Evidence): Version[] {
  const previous = steps.at(-2);
  return previous?.outcome === "stays" ? [from, previous.from] : [from];
}

export const says = ({ plan }: Step, service: string, pattern: RegExp): boolean =>
  plan.some(({ subject, text }) => subject === service && pattern.test(text));

/** Whether a failed release has returned to a version that stops first. Its plan describes only the way forward. */
export function returnsWithDowntime(step: Step, service: string): boolean {
  const { autoscale, order, replicas = 1, role, volume } = step.from[service] ?? {};
  const stopsFirst = order === undefined ? role === "worker" || volume !== undefined : order === "stop-first";
  const isSingle = replicas === 1 && autoscale === undefined;
  return step.outcome === "undone" && stopsFirst && isSingle && says(step, service, /^restarts/);
}

export const VISITORS_WAIT =
  /^restarts; visitors wait up to 30 s(?:, last time \d+ s)?(?:; if it is no database, .*)?$/;

/** A wait ends when the next pod crashes, so it prevents no downtime in a release that fails. */
export const announcesDowntime = (step: Step, service: string): boolean =>
  says(step, service, /^(?:restarts|stops before \S+ starts), with downtime/) ||
  (step.outcome !== "released" && says(step, service, VISITORS_WAIT)) ||
  returnsWithDowntime(step, service);

export const shownAddress = (address: string): string =>
  address.startsWith(":") ? `port ${address.slice(1)}` : `${address}/`;

/**
 * Whether a plan lets an address fail requests. An address moves only in a release that succeeds, but its old service
 * drops a port before the verdict.
 */
export function mayFail(step: Step, address: string): boolean {
  const owners = [step.from, step.to].flatMap((version) => addressesOf(version).get(address) ?? []);
  const move = step.plan.find(({ text }) => text.startsWith(`${shownAddress(address)} moves with downtime`));
  const moves = move !== undefined && (step.outcome === "released" || move.text.includes("no longer has port"));
  return owners.some((owner) => announcesDowntime(step, owner)) || moves;
}

export const startedRuns = ({ ledger, startedAt }: Evidence, service: string): Run[] =>
  ledger.runsOf(service).filter((run) => run.startedAt >= startedAt);

/** Returns the containers that were running when the step began. */
export const earlierRuns = ({ ledger, startedAt }: Evidence, service: string): Run[] =>
  ledger.runsOf(service).filter((run) => run.startedAt < startedAt && run.endedAt >= startedAt);

export const pageBefore = ({ ledger, startedAt }: Evidence, address: string): string | undefined =>
  ledger.visitsOf(address).findLast(({ at }) => at < startedAt)?.page;

/** Returns the addresses that were served before the step and that it must keep. A failed release keeps all. */
export function keptAddresses(step: Evidence): [string, string][] {
  const kept = addressesOf(step.outcome === "released" ? step.to : step.from);
  return [...kept].filter(([address]) => pageBefore(step, address) !== undefined);
}

export const failedVisits = ({ ledger, startedAt }: Evidence, address: string): Visit[] =>
  ledger.visitsOf(address).filter(({ at, page }) => at >= startedAt && page === undefined);
