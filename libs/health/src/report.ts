import {
  type Alert,
  type ApplicationHealth,
  type HealthReport,
  type HostCertificate,
  type Probation,
  type Safeguard,
  formatTime,
} from "@trireme/api";
import { COPY_LABEL, ONE_OFF } from "@trireme/contracts";
import { assessApplication, urgencyOf } from "./application.ts";
import { budgetFindings } from "./budget.ts";
import { hostCertificates } from "./certificates.ts";
import { laterChange } from "./changes/later-changes.ts";
import { withoutHarmlessLoad } from "./evidence.ts";
import type { Context, Finding, HealthFacts } from "./facts.ts";
import { applicationsOf } from "./grouping.ts";
import { jobFindings } from "./jobs.ts";
import { machineFindings } from "./machines.ts";
import { orphanFindings, secondServerFindings } from "./folders.ts";
import { maxLossFindings } from "./max-loss.ts";
import { type Capacity, assessLoad, withoutRushErrors } from "./overload/assess.ts";
import { type TrafficMemory, decideProbation } from "./probation.ts";
import { releaseFindings } from "./release.ts";
import { MIN_REQUESTS } from "./routes.ts";
import { decideSafeguards } from "./safeguards/table.ts";
import { serverFindings } from "./servers.ts";
import { assessService, settingsFindings } from "./service.ts";
import { bounded } from "./text.ts";
import { Timers } from "./timers.ts";

/** The state between two decisions. A new leader starts without it, which only delays a change. */
export interface Memory {
  readonly timers: ReadonlyMap<string, number>;
  /** The moving average of each route's latency, in milliseconds. */
  readonly usualMs: ReadonlyMap<string, number>;
  readonly traffic: TrafficMemory | undefined;
  /** By the name of a workload that has had requests. */
  readonly capacities: ReadonlyMap<string, Capacity>;
  readonly at: number;
}

export interface Decision {
  readonly applications: ApplicationHealth[];
  readonly alerts: Alert[];
  readonly certificates: HostCertificate[];
  readonly safeguards: Safeguard[];
  readonly probation: Probation | undefined;
  readonly memory: Memory;
  /** When the report changes even if the facts do not. Infinity if never. */
  readonly wakeAt: number;
}

/** Keep a report below 500 KB. The most urgent entries stay. */
const MAX = { applications: 300, services: 1000, alerts: 100, diagnoses: 30, text: 400 };
/** How long a problem must be gone before its alert ends, so that a flapping problem keeps one alert. */
const CLEAR_MS = 10_000;
const CLEAR_MS_BY_TYPE: Readonly<Record<string, number>> = {
  // Load varies more slowly. During this time the alert is the cause of no other, so it hides no dead machine.
  CpuStarved: 120_000,
  // A release does not flap, and the next one would take over an alert that has ended.
  ReleaseFailed: 0,
};
/** Time constant of the latency's moving average. A lasting slowdown counts as usual after about 15 minutes. */
const USUAL_MS = 3_600_000;

/**
 * Returns the content of a namespace's report. The next call needs its `alerts`, `applications`, `probation` and
 * `safeguards` in `previous`, and its `memory`. It is due when a fact changes, or at `wakeAt`.
 */
export function decideReport(facts: HealthFacts, previous: HealthReport | undefined, memory?: Memory): Decision {
  const { cluster, now } = facts;
  const timers = new Timers(memory?.timers ?? new Map(), now);
  const isDraining = [...facts.nodes.values()].some(({ spec }) => spec?.unschedulable);
  const pods = facts.pods.filter(({ metadata: { labels = {} } }) => !(ONE_OFF in labels || COPY_LABEL in labels));
  const applications = applicationsOf([...facts.workloads, ...pods]);
  // A project has the name of its namespace.
  const members = applications.find(({ name }) => name === facts.namespace)?.workloads ?? [];
  const context: Context = {
    ...facts,
    timers,
    elapsedMs: Math.max(0, now - (memory?.at ?? now)),
    isDraining,
    raised: new Map(previous?.alerts?.map((one) => [one.id, one])),
    change: facts.project && laterChange(facts.project, members, facts.volumes, now),
  };
  const before = new Map(previous?.applications?.map((one) => [one.name, one]));
  let diagnoses = 0;
  const mayDiagnose = (): boolean => diagnoses++ < MAX.diagnoses;
  const loaded = applications.map(({ name, workloads }) => {
    const services = workloads.map((workload) => assessService(context, workload));
    const load = assessLoad(context, services, memory?.capacities, before.get(name)?.symptom);
    return { name, services, ...load, routes: withoutRushErrors(facts.routes, load) };
  });
  const ofProject = { ...context, routes: loaded.find(({ name }) => name === facts.namespace)?.routes ?? facts.routes };
  const usualMs = usualLatencies(ofProject, memory);
  const { probation, memory: traffic } = decideProbation(ofProject, previous, memory?.traffic);
  const shown = withRefusal(probation, facts.rollbackRefusal);
  const assessed = loaded.map(({ name, overloads, routes, services }) => {
    const own = { previous: before.get(name), overloads, routes, usualMs, mayDiagnose, probation: shown };
    return assessApplication({ ...context, ...own }, name, services);
  });
  const capacities = new Map(loaded.flatMap((one) => one.capacities));
  const machines = cluster ? machineFindings(context, cluster) : [];
  const { findings: lapses, safeguards } = decideSafeguards(context, previous?.safeguards ?? []);
  const alerts = decideAlerts(context, [
    ...machines,
    ...(cluster ? serverFindings(context, cluster, machines) : []),
    ...(cluster ? orphanFindings(context) : []),
    ...releaseFindings(context),
    ...(shown?.alert ? [{ ...shown.alert, delayMs: 0 }] : []),
    ...assessed.flatMap(({ findings }) => findings),
    ...applications.flatMap(({ workloads }) => workloads.flatMap((workload) => jobFindings(context, workload))),
    ...applications.flatMap(({ workloads }) => workloads.flatMap(settingsFindings)),
    ...lapses,
    ...maxLossFindings(context),
    ...secondServerFindings(context),
    ...budgetFindings(context),
  ]);
  return {
    applications: withinBounds(assessed.map(({ health }) => health)),
    alerts,
    certificates: hostCertificates(facts),
    safeguards,
    // A report without applications may be deleted.
    probation: applications.length > 0 ? probation : undefined,
    memory: { timers: timers.started, usualMs, traffic, capacities, at: now },
    wakeAt: timers.wakeAt,
  };
}

/** The refusal comes first, since a long reason loses its end. */
function withRefusal(probation: Probation | undefined, refusal: string | undefined): Probation | undefined {
  if (probation?.alert === undefined || refusal === undefined) return probation;
  const reason = `it is not rolled back automatically: ${bounded(refusal, MAX.text / 2)}; ${probation.alert.reason}`;
  return { ...probation, alert: { ...probation.alert, reason } };
}

function decideAlerts(context: Context, findings: readonly Finding[]): Alert[] {
  const { clusterAlerts, raised, restartedAt, timers } = context;
  const alerts = new Map<string, Omit<Finding, "delayMs"> & Pick<Alert, "since">>();
  for (const { delayMs, hasNoGrace, ...finding } of withoutHarmlessLoad(context, findings)) {
    const { id } = finding;
    const isDue =
      raised.has(id) ||
      (timers.hasLasted(id, delayMs) && !(delayMs > 0 && !hasNoGrace && timers.isRestarting(id, restartedAt)));
    if (isDue)
      alerts.set(id, { ...finding, since: raised.get(id)?.since ?? finding.since ?? formatTime(timers.since(id)) });
  }
  for (const [id, alert] of raised) {
    const clearMs = CLEAR_MS_BY_TYPE[alert.type] ?? CLEAR_MS;
    if (!alerts.has(id) && !timers.hasLasted(`over/${id}`, clearMs)) alerts.set(id, alert);
  }
  const known = new Set([...alerts.keys(), ...clusterAlerts.map(({ id }) => id)]);
  const rank = ({ id, severity, cause }: Alert): string => [cause !== undefined, severity, id].join();
  return [...alerts.values()]
    .map(({ reason, fix, cause, ...alert }) => ({
      ...alert,
      ...(reason && { reason: bounded(reason, MAX.text) }),
      ...(fix && { fix }),
      // An alert keeps its cause after the cause's own alert has ended.
      ...(cause && (known.has(cause) || raised.get(alert.id)?.cause === cause) && { cause }),
    }))
    .toSorted((a, b) => (rank(a) < rank(b) ? -1 : 1))
    .slice(0, MAX.alerts);
}

function withinBounds(applications: readonly ApplicationHealth[]): ApplicationHealth[] {
  let room = MAX.services;
  return applications
    .toSorted((a, b) => urgencyOf(b) - urgencyOf(a))
    .slice(0, MAX.applications)
    .map(({ reason, services = [], ...application }) => {
      const shown = services.slice(0, Math.max(1, room));
      room -= shown.length;
      return { ...application, ...(reason && { reason: bounded(reason, MAX.text) }), services: shown };
    })
    .toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

function usualLatencies({ elapsedMs, routes }: Context, memory: Memory | undefined): Map<string, number> {
  const weight = Math.min(1, elapsedMs / USUAL_MS);
  const usualMs = new Map<string, number>();
  for (const { service, traffic } of routes) {
    const latestMs = traffic && traffic.requests >= MIN_REQUESTS ? traffic.latencyMs : undefined;
    const beforeMs = memory?.usualMs.get(service) ?? latestMs;
    if (beforeMs !== undefined) usualMs.set(service, beforeMs + weight * ((latestMs ?? beforeMs) - beforeMs));
  }
  return usualMs;
}
