/**
 * Compares the share of failed requests after a release or a restart with that before it, for each Service. The test is
 * a cumulative sum of log-likelihood ratios (CUSUM; Page, 1954). Each reading adds a limited amount, so one burst never
 * suffices.
 */
import { type Alert, type ApplicationHealth, type Probation, type Project, formatTime } from "@trireme/api";
import { isStopped } from "@trireme/contracts";
import { PROBATION_MS, dataRollbackCommand, previousRevision } from "@trireme/release";
import type { LaterChange } from "./changes/later-changes.ts";
import type { Context, Counts, Route } from "./facts.ts";
import { commitClause, describeChange, isReleasing, suspectRelease } from "./release.ts";
import { listed } from "./text.ts";

/** The period that `Route.recent` covers. */
const READING_MS = 6000;
/** Time constant with which older requests lose their weight in the usual share. */
const USUAL_MS = 3_600_000;
/** A reading counts as at most this many requests in the usual share, so that one flood does not replace it. */
const MAX_WEIGHT = 100;
/** A failure ends after this time at the latest, since a site without visitors cannot disprove it. */
const FAILURE_MS = 86_400_000;
/** The odds of an error that are clearly worse: `factor` times the usual odds, plus `margin`. */
const WORSE = { factor: 2, margin: 0.05 };
/** A failure needs five readings. The score then starts at `max`, and needs ten readings to return to 0. */
const SCORE = { perReading: 2, failure: 8.5, max: 20 };
/** A failure also ends after this many readings without an error, in which its share would have had this many. */
const RECOVERY = { readings: 3, errors: 10 };

/** The evidence against a Service, and its requests since the score was last 0. */
interface Suspicion extends Counts {
  readonly score: number;
  readonly paths: readonly string[];
  /** The readings and their requests since the last error. */
  readonly streak: { readonly readings: number; readonly requests: number };
}

/** By Service. A new leader starts with the baselines of the report, and without suspicions. */
export interface TrafficMemory {
  readonly readAt: number;
  readonly usual: ReadonlyMap<string, Counts>;
  readonly suspicions: ReadonlyMap<string, Suspicion>;
}

export type ProbationContext = Pick<
  Context,
  "change" | "namespace" | "now" | "project" | "raised" | "routes" | "timers" | "workloads"
>;

interface Previous {
  readonly applications?: readonly ApplicationHealth[];
  readonly probation?: Probation | undefined;
}

const NONE: Counts = { requests: 0, errors: 0 };
const UNSUSPECTED: Suspicion = { ...NONE, score: 0, paths: [], streak: { readings: 0, requests: 0 } };

/** Identifies the latest release of a project. */
export function releaseKeyOf({ status }: Project): string | undefined {
  const latest = status?.revisions?.at(-1);
  return latest && `${latest.generation ?? 0}/${latest.revision}`;
}

/** The key of a later change equals that of no release, so its failure neither marks a revision nor rolls one back. */
const changeKeyOf = ({ time }: LaterChange): string => `change/${time}`;

/** Returns the key of the probation that applies now. A failure keeps its key, until a release replaces the failed one. */
function currentKey({ change }: ProbationContext, release: string, stored: Probation | undefined): string {
  if (stored?.alert && (stored.release === release || stored.release?.startsWith("change/"))) return stored.release;
  return change?.type === "restart" ? changeKeyOf(change) : release;
}

/** Returns the probation for the next report. It changes only with a release, a restart or a verdict. */
export function decideProbation(
  context: ProbationContext,
  previous: Previous | undefined,
  memory = initialMemory(previous?.probation),
): { readonly probation?: Probation; readonly memory?: TrafficMemory } {
  const { namespace, now, project, routes, timers } = context;
  const release = project && releaseKeyOf(project);
  if (release === undefined || project!.spec.suspend || routes.length === 0) return {};
  const stored = previous?.probation;
  // A release may interrupt a service on purpose, so its requests count neither before nor after it.
  if (isReleasing(context, namespace)) return { probation: { ...stored, ...baselinesOf(memory) }, memory };
  const key = currentKey(context, release, stored);
  if (stored?.release !== key) {
    const probation = { release: key, ...baselinesOf(memory) };
    return decideProbation(context, { ...previous, probation }, { ...memory, suspicions: new Map() });
  }
  const isDue = now >= memory.readAt + READING_MS || now < memory.readAt;
  // Requests a decision at the time of the next reading.
  if (routes.some(({ recent }) => recent)) timers.hasPassed((isDue ? now : memory.readAt) + READING_MS);
  if (!isDue || hasOtherCause(context, previous)) return { probation: stored, memory };
  const suspicions = new Map(
    routes.map((route) => [route.service, suspicionOf(route, stored, memory.suspicions.get(route.service))]),
  );
  const probation = withVerdict(context, stored, suspicions);
  // The errors of a failed release must not become the baseline of the next one.
  if (probation.alert && !stored.alert) return { probation, memory: { ...initialMemory(probation), readAt: now } };
  if (stored.alert && !probation.alert) suspicions.clear();
  const usual = probation.alert ? memory.usual : usualCounts(routes, memory);
  return { probation, memory: { readAt: now, usual, suspicions } };
}

function initialMemory({ baselines = [], failedService }: Probation = {}): TrafficMemory {
  return {
    readAt: -Infinity,
    usual: new Map(baselines.map((one) => [one.service, one])),
    suspicions: new Map(failedService ? [[failedService, { ...UNSUSPECTED, score: SCORE.max }]] : []),
  };
}

function baselinesOf({ usual }: TrafficMemory): Pick<Probation, "baselines"> {
  const baselines = Array.from(usual, ([service, { requests, errors }]) => {
    return { service, requests: Math.round(requests), errors: Math.round(errors) };
  });
  return baselines.length > 0 ? { baselines } : {};
}

/** Only readings with requests age the counts, so a site with few visitors keeps its baseline over night. */
function usualCounts(routes: readonly Route[], { usual }: TrafficMemory): Map<string, Counts> {
  const counts = new Map<string, Counts>();
  for (const { service, recent = NONE } of routes) {
    const { requests, errors } = usual.get(service) ?? NONE;
    const weight = recent.requests > 0 ? 1 - READING_MS / USUAL_MS : 1;
    if (requests + recent.requests === 0) continue;
    const scale = Math.min(1, MAX_WEIGHT / recent.requests);
    counts.set(service, {
      requests: weight * requests + scale * recent.requests,
      errors: weight * errors + scale * recent.errors,
    });
  }
  return counts;
}

/** Whether a stopped service, a missing pod or the fault of a machine explains errors. Other checks report these. */
function hasOtherCause({ namespace, raised, workloads }: ProbationContext, previous: Previous | undefined): boolean {
  const { services = [] } = previous?.applications?.find(({ name }) => name === namespace) ?? {};
  return (
    workloads.some((one) => one.kind !== "CronJob" && isStopped(one)) ||
    services.some(({ ready, desired }) => ready < desired) ||
    raised.get(`application/${namespace}`)?.cause !== undefined
  );
}

const baselineOf = ({ baselines }: Probation, service: string): Counts | undefined =>
  baselines?.find((one) => one.service === service);

function suspicionOf({ service, recent }: Route, probation: Probation, before = UNSUSPECTED): Suspicion {
  const baseline = baselineOf(probation, service);
  if (recent === undefined || baseline === undefined) return before;
  const step = Math.min(SCORE.perReading, Math.max(-SCORE.perReading, logLikelihoodRatio(recent, baseline)));
  const score = Math.min(SCORE.max, before.score + step);
  if (score <= 0) return UNSUSPECTED;
  const paths = recent.failingPaths.length > 0 ? recent.failingPaths : before.paths;
  const longer = { readings: before.streak.readings + 1, requests: before.streak.requests + recent.requests };
  const streak = recent.errors > 0 ? UNSUSPECTED.streak : longer;
  return { score, paths, streak, requests: before.requests + recent.requests, errors: before.errors + recent.errors };
}

/** The score falls as slowly after a total failure as after a slight one, which takes minutes with few visitors. */
function hasRecovered({ errors, requests, score, streak }: Suspicion = UNSUSPECTED): boolean {
  const expectedErrors = (streak.requests * errors) / Math.max(1, requests - streak.requests);
  return score === 0 || (streak.readings >= RECOVERY.readings && expectedErrors >= RECOVERY.errors);
}

/** Positive if a clearly worse share explains the counts better than the share of the baseline does. */
function logLikelihoodRatio({ requests, errors }: Counts, baseline: Counts): number {
  // About the upper 95 % confidence limit, so that a short baseline needs a larger difference.
  const usualOdds = (baseline.errors + 2 * Math.sqrt(baseline.errors) + 3) / (baseline.requests - baseline.errors + 1);
  const worseOdds = WORSE.factor * usualOdds + WORSE.margin;
  return errors * Math.log(worseOdds / usualOdds) - requests * Math.log((1 + worseOdds) / (1 + usualOdds));
}

function withVerdict(
  context: ProbationContext,
  stored: Probation,
  suspicions: ReadonlyMap<string, Suspicion>,
): Probation {
  const { change, now, project } = context;
  const { alert, failedService = "", ...passed } = stored;
  if (alert !== undefined) {
    const isOver = hasRecovered(suspicions.get(failedService)) || now > Date.parse(alert.since) + FAILURE_MS;
    return isOver ? passed : stored;
  }
  const { durationSeconds = 0, outcome, time } = project!.status!.revisions!.at(-1)!;
  const failed = [...suspicions].find(([, { score }]) => score >= SCORE.failure);
  const start = change?.type === "restart" ? Date.parse(change.time) : Date.parse(time) + 1000 * durationSeconds;
  if (!failed || outcome !== "good" || now > start + PROBATION_MS) return stored;
  const [service, suspicion] = failed;
  const blamed = change ? { ...stored, release: changeKeyOf(change) } : stored;
  return { ...blamed, failedService: service, alert: alertOf(context, blamed, service, suspicion) };
}

function alertOf(context: ProbationContext, probation: Probation, service: string, suspicion: Suspicion): Alert {
  const { change, namespace, now, project } = context;
  const latest = project!.status!.revisions!.at(-1)!;
  const { revision, rollback } = latest;
  const share = ({ requests, errors }: Counts): string => `${Math.round((100 * errors) / requests)} %`;
  const event = change ? describeChange(change) : `the ${rollback ? "rollback to" : "release of"} revision ${revision}`;
  const rise = `from ${share(baselineOf(probation, service)!)} to ${share(suspicion)}`;
  const paths = suspicion.paths.length > 0 ? `, mostly at ${listed(suspicion.paths)}` : "";
  return {
    id: `release/${namespace}/${probation.release}`,
    type: "ReleaseFailed",
    severity: "Warning",
    since: formatTime(now),
    summary: `${change ? "" : `revision ${revision} of `}${namespace} began to fail requests`,
    reason: `after ${event}, the failed requests of ${service} rose ${rise}${paths}${commitClause(change ?? latest)}`,
    fix: change ? `tri logs --since ${change.time} -p ${namespace}` : fixOf(context),
  };
}

/** After a rollback, the old code may fail on migrated data, and the revision that it has left is no way out. */
function fixOf(context: ProbationContext): string {
  const { namespace, project } = context;
  const { revisions = [] } = project!.status!;
  const { revision, rollback, time } = revisions.at(-1)!;
  const forward = "release a corrected version";
  if (!rollback) return suspectRelease(context, namespace, time)?.fix ?? forward;
  // A failed correction returns to the revision that it should have repaired.
  const hasFailedBefore = revisions.some((one) => one.revision === revision && !one.rollback && one.failedRequests);
  const older = hasFailedBefore ? previousRevision(revisions, { skipsFailing: true }) : undefined;
  if (older !== undefined) return `tri rollback ${namespace} --to-revision ${older.revision}`;
  const command = dataRollbackCommand(project!, revision);
  if (command === undefined || project!.spec.restore !== undefined) return forward;
  return `${forward}; or \`${command}\` also restores the data of that revision, and discards all later writes`;
}
