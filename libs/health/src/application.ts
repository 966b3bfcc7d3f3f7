import {
  type ApplicationHealth,
  HEALTH_STATES,
  type HealthState,
  type Pod,
  type Probation,
  formatTime,
  isPodReady,
} from "@trireme/api";
import { argumentFor, classifyPod, inScopeOf, isOverloaded, sh } from "@trireme/diagnosis";
import { isComposeService, isStopped } from "@trireme/contracts";
import { budgetFindings } from "./budget.ts";
import type { Context, Explanation, Finding, Route } from "./facts.ts";
import { secondServerFindings } from "./folders.ts";
import type { Overload } from "./overload/assess.ts";
import { autoscalerFindings } from "./overload/autoscaler.ts";
import { MAINTENANCE_MS } from "./pod.ts";
import { explain, explainByMachine, subjectOf } from "./reason.ts";
import { isReleasing, releaseCause, suspectOf } from "./release.ts";
import { proxyFaultOf, symptomOf } from "./routes.ts";
import { type Service, dependenciesOf, indexed, isDatabase, isOnlyUnhealthy, serves } from "./service.ts";
import { GRADE } from "./site.ts";
import { quoted } from "./text.ts";
import { isProblem } from "./verdict.ts";

export interface ApplicationContext extends Context {
  readonly previous: ApplicationHealth | undefined;
  readonly probation: Probation | undefined;
  readonly overloads: readonly Overload[];
  /** The usual latency of each route, in milliseconds. */
  readonly usualMs: ReadonlyMap<string, number>;
  /** Whether the cause of a problem may be diagnosed, which reads all pods of the namespace. */
  readonly mayDiagnose: () => boolean;
}

interface Assessment extends Explanation {
  readonly state: string;
  /** The service that the reason names. */
  readonly service?: Service | undefined;
  /** The id of the symptom that the reason describes. */
  readonly symptom?: string | undefined;
  /** Whether the state raises no alert. Scheduled jobs, releases, overloads and certificates have separate alerts. */
  readonly isQuiet?: boolean;
  /** Whether it repeats the previous report. */
  readonly isKept?: boolean;
}

/** Longer than the delay of a lost node, so that the cause is reported first. */
const ALERT_DELAY_MS = 15_000;
/** By this time after the start of the leading server, each node has reported or counts as lost. */
const BOOT_MS = 60_000;
/** An Ingress may be applied before its Service or its Secret. */
const ROUTE_FAULT_MS = 30_000;

export function assessApplication(context: ApplicationContext, name: string, services: readonly Service[]) {
  const { now, previous } = context;
  // No check repeats the report of an overload, which may have ended.
  const checked = isOverloaded(previous) ? { ...context, previous: undefined } : context;
  const ofPods = withProbation(context, name, excused(checked, name, services));
  const fault =
    ofPods.state === "Healthy" && (secondServerOf(context, services) ?? routeFaultOf(context, name, services));
  const judged = withProxyFault(context, services, fault || ofPods);
  const assessed = withOverload(context, withFullBudget(context, withMachineFault(context, services, judged)));
  const { state, service, symptom } = assessed;
  const since = previous?.state === state ? previous.since : formatTime(now);
  const { reason, fix } = withSuspect(context, name, assessed, since);
  const shown = services.map((one) => {
    const isExcused = isProblem(one.state) && !isProblem(state) && one.desired > 0;
    const own = isExcused ? "Starting" : one === service && one.state === "Healthy" ? state : one.state;
    return { name: one.name, kind: one.kind, state: own, ready: one.ready, desired: one.desired };
  });
  const health: ApplicationHealth = {
    name,
    state,
    since,
    ...(reason && { reason }),
    ...(fix && { fix }),
    ...(symptom && { symptom }),
    services: shown,
  };
  const severity = state === "Down" ? "Critical" : "Warning";
  const findings: Finding[] = [
    ...(isOverloaded({ symptom }) ? context.overloads.map(({ finding }): Finding => ({ ...finding, severity })) : []),
    ...services.flatMap((one) => autoscalerFindings(context, one)),
  ];
  if (!isProblem(state) || assessed.isQuiet) return { health, findings };
  const finding: Finding = {
    id: `application/${name}`,
    type: `Application${state}`,
    severity,
    summary: `${name} is ${state.toLowerCase()}`,
    reason,
    fix,
    cause: assessed.cause ?? releaseCause(context, name, since),
    since,
    delayMs: alertDelayMs(service, services),
  };
  return { health, findings: [...findings, finding] };
}

/** An overload explains failed requests and healthchecks. It hides neither a fault with a cause nor an outage of pods. */
function withOverload({ overloads: [first] }: ApplicationContext, assessed: Assessment): Assessment {
  const { cause, service, state, symptom } = assessed;
  const isBusy = service?.culprit && !isDatabase(service) && classifyPod(service.culprit).reason === "Unhealthy";
  if (first === undefined || cause !== undefined || (state === "Down" && !symptom && !isBusy)) return assessed;
  const { fix, id, reason, summary } = first.finding;
  return {
    // The check of a site is one request among many, and a full service fails it by chance.
    state: state === "Down" && !first.isServing ? "Down" : "Degraded",
    service: first.service,
    reason: `${summary}: ${reason}`,
    fix,
    symptom: id,
    cause: id,
    isQuiet: true,
  };
}

/** Names a recent change, if the site has broken or one of its new pods has taken the application down. */
function withSuspect(context: ApplicationContext, name: string, assessed: Assessment, since: string): Explanation {
  const { cause, isKept, reason, service, state, symptom } = assessed;
  const advised = context.previous?.since === since ? context.previous.fix : undefined;
  const suspect = isKept || cause || !reason ? undefined : suspectOf(context, name, since, advised);
  if (suspect === undefined) return assessed;
  const isNew = (service?.culprit?.metadata.creationTimestamp ?? "") >= suspect.time;
  if (symptom === undefined && !(state === "Down" && isNew)) return assessed;
  return { reason: `${reason}, soon after ${suspect.text}`, fix: suspect.fix ?? assessed.fix };
}

function alertDelayMs(cause: Service | undefined, services: readonly Service[]): number {
  // The other services are expected to fail while a user has stopped their database.
  if (services.some((one) => isStopped(one.workload.object) && isDatabase(one))) return MAINTENANCE_MS;
  // A standby may be restarting, or wait for its drained node.
  const isPlanned = ({ culprit, shortfall }: Service): boolean => shortfall?.isDown === false && culprit === undefined;
  if (cause && isPlanned(cause) && services.every((one) => isPlanned(one) || !isProblem(one.state)))
    return MAINTENANCE_MS;
  // With healthy pods the problem comes from a route, whose symptoms have already been confirmed.
  return cause?.state === "Healthy" ? 0 : ALERT_DELAY_MS;
}

/** A release that fails requests explains the symptoms of a route, but hides neither an outage nor failing pods. */
function withProbation({ namespace, probation }: ApplicationContext, name: string, assessed: Assessment): Assessment {
  const { state, symptom } = assessed;
  const isExplained = state === "Healthy" || (symptom !== undefined && state !== "Down");
  if (probation?.alert === undefined || name !== namespace || !isExplained) return assessed;
  return { state: "Degraded", reason: probation.alert.reason, fix: probation.alert.fix, isQuiet: true };
}

/** A database still responds while a second server corrupts its data. That has an alert of its own. */
function secondServerOf(context: Context, services: readonly Service[]): Assessment | undefined {
  const pods = services.flatMap(({ workload }) => workload.pods);
  const [found] = secondServerFindings({ ...context, pods });
  return found && { state: "Degraded", reason: found.reason, fix: found.fix, cause: found.id, isQuiet: true };
}

/** Such a fault only degrades an application, since other routes may work, or another proxy may have a certificate. */
function routeFaultOf(context: ApplicationContext, name: string, services: readonly Service[]): Assessment | undefined {
  const { namespace, previous, raised, routeFaults, routes, timers } = context;
  const isOwn = (route: Route): boolean => services.some((one) => serves(one, route));
  const fault = routeFaults
    // An order may still be under way. Without an issuer, the default certificate is expected.
    .filter(({ ordered }) => ordered === undefined || raised.has(`certificate/${ordered}`))
    .find((one) => one.application === name || routes.some((it) => one.services.includes(it.service) && isOwn(it)));
  if (fault === undefined) return undefined;
  const isConfirmed = !isReleasing(context, name) && timers.hasLasted(`route/${name}`, ROUTE_FAULT_MS);
  if (!isConfirmed && previous?.state !== "Degraded") return undefined;
  const own = routes.filter(({ service }) => fault.services.includes(service));
  const target = services.find((one) => isComposeService(one.workload.object) && own.some((it) => serves(one, it)));
  return {
    state: "Degraded",
    reason: `requests fail at ${target?.name ?? fault.object}: ${quoted(fault.message)}`,
    fix: target ? sh`tri events --types warning -p ${namespace}` : sh`tri why ${fault.object} -n ${namespace}`,
    isQuiet: fault.ordered !== undefined,
  };
}

/** The check of a site bypasses the ingress proxy, and a proxy that fails counts no requests. */
function withProxyFault(context: Context, services: readonly Service[], assessed: Assessment): Assessment {
  const faults = context.routes.flatMap((route) => {
    const fault = proxyFaultOf(context, route);
    const service = fault && services.find((one) => serves(one, route));
    return service ? { ...fault, service } : [];
  });
  return [assessed, ...faults].toSorted((a, b) => urgencyOf(b) - urgencyOf(a))[0]!;
}

/** Neither a restart nor a rollback starts the pods of a project whose volumes exceed its budget. */
function withFullBudget(context: Context, assessed: Assessment): Assessment {
  if (!isProblem(assessed.state) || assessed.cause !== undefined) return assessed;
  const full = budgetFindings(context).find(({ severity }) => severity === "Critical");
  return full ? { ...assessed, reason: full.reason, fix: full.fix, cause: full.id } : assessed;
}

/** Pods stay ready on a stalled disk and behind a broken path, and restarting them would not help. */
function withMachineFault(context: Context, services: readonly Service[], assessed: Assessment): Assessment {
  const fault = explainByMachine(context, services);
  // A lost node elsewhere takes precedence.
  if (fault === undefined || (assessed.service?.lostNode ?? fault.node) !== fault.node) return assessed;
  const { cause, fix, reason, service } = fault;
  const state = assessed.state === "Down" ? "Down" : "Degraded";
  return { state, service, reason, fix, cause, symptom: assessed.symptom };
}

/** Suppresses a problem during a release or a restart of the cluster, unless the application was already down. */
function excused(context: ApplicationContext, name: string, services: readonly Service[]): Assessment {
  const { previous, restartedAt, timers } = context;
  const assessed = assess(context, name, services);
  // A problem does not end, and then begin anew, because a release starts new pods.
  if (assessed.state === "Starting" && previous?.state === "Degraded" && isReleasing(context, name))
    return kept(context, name);
  if (assessed.state === "Healthy" && isUnconfirmed(context, services)) return { state: "Starting" };
  if (!isProblem(assessed.state) || previous?.state === "Down") return assessed;
  const isRestarting = timers.isRestarting(`failing/${name}`, restartedAt);
  const isPlanned =
    isRestarting ||
    (isReleasing(context, name) && !assessed.service?.lostNode && !timers.hasLasted(`failing/${name}`, MAINTENANCE_MS));
  if (!isPlanned) return assessed;
  if (previous?.state === "Degraded") return kept(context, name);
  return { state: isRestarting || assessed.state === "Down" ? "Starting" : "Healthy" };
}

/** After a power cut, pods keep their earlier status until their node reports again, or counts as lost. */
function isUnconfirmed({ evidence, restartedAt = -Infinity, timers }: Context, services: readonly Service[]): boolean {
  const isStale = (pod: Pod): boolean => isPodReady(pod) && !evidence.get(pod.spec.nodeName ?? "")?.arePodsReachable;
  return !timers.hasPassed(restartedAt + BOOT_MS) && services.some(({ workload }) => workload.pods.some(isStale));
}

function kept({ previous, raised }: ApplicationContext, name: string): Assessment {
  const { state, reason, fix, symptom } = previous!;
  const alert = raised.get(`application/${name}`);
  const isQuiet = state === "Degraded" && alert === undefined;
  return { state, reason, fix, symptom, cause: alert?.cause, isQuiet, isKept: true };
}

/** While a release changes the kind of a service, that service has two workloads, and only one of them has to serve. */
function activeOf(context: Context, name: string, services: readonly Service[]): Service[] {
  const serving = new Set(isReleasing(context, name) ? services.flatMap((one) => (one.ready > 0 ? one.name : [])) : []);
  return services.filter((one) => one.state !== "Stopped" && (one.ready > 0 || !serving.has(one.name)));
}

function assess(context: ApplicationContext, name: string, services: readonly Service[]): Assessment {
  const { previous, timers } = context;
  const active = activeOf(context, name, services);
  if (active.length === 0) return { state: "Stopped" };
  const fronts = context.routes.flatMap((route) => {
    const service = active.find((one) => serves(one, route));
    return service ? { route, service } : [];
  });
  const essential = essentialOf(services, fronts);
  const lasting = active.filter(({ desired }) => desired > 0);
  // The healthcheck of a database may itself be wrong, so the responses of the sites decide.
  const mayServe = (one: Service): boolean => isDatabase(one) && isOnlyUnhealthy(one) && isAnswering(context, fronts);
  const isOut = (state: HealthState): boolean =>
    active.some((one) => one.state === state && essential.has(one) && !mayServe(one)) ||
    (lasting.some((one) => one.state === state) && lasting.every(({ ready }) => ready === 0));
  const root = rootOf(active, essential);
  const byRoot = (state: HealthState): Assessment => {
    const subject = subjectOf(root!, services);
    if (root!.kind === "CronJob") return { state, service: root, isQuiet: true, ...failedRun(root!) };
    return { state, service: root, ...(context.mayDiagnose() && explain(context, root!, subject)) };
  };
  // Programs may crash while their database restarts.
  const isWaiting = !root?.lostNode && active.some((one) => one.state === "Starting" && isDatabase(one));
  if (isOut("Down") && !isWaiting) return byRoot("Down");
  // An outage ends when the application serves again, not when its replacement starts.
  if (isOut("Starting")) return previous?.state === "Down" ? kept(context, name) : { state: "Starting" };
  const symptom = worstSymptom(context, fronts);
  if (symptom?.state === "Down" && (root?.state === "Down" || (root?.lostNode && root.ready === 0)))
    return byRoot("Down");
  if (symptom && (symptom.state === "Down" || !root || (root.desired === 0 && symptom.state === "Degraded"))) {
    const { state, message, service, isSilent } = symptom;
    const target = argumentFor(service.workload.object);
    const command = isSilent && service.kind !== "Pod" ? sh`tri restart ${target}` : sh`tri logs ${target} --tail 50`;
    const fix = inScopeOf(service.workload.object, command);
    return { state, service, reason: `${subjectOf(service, services)} ${message}`, fix, symptom: symptom.id };
  }
  const empty = context.routes.find(({ emptyIn }) => emptyIn === name)?.service;
  if (empty !== undefined) {
    const fix = sh`tri why ${`service/${empty}`} -n ${context.namespace}`;
    const state = fronts.some(({ route }) => route.emptyIn === undefined) ? "Degraded" : "Down";
    return { state, reason: `the Service ${empty} has no endpoints`, fix };
  }
  // Replacements may still start, and a new leader has no responses yet.
  const isOpen =
    fronts.some(({ route }) => route.probes.some(({ visits }) => visits.length === 0)) ||
    (!root && previous?.state === "Degraded" && lasting.some(({ ready, desired }) => ready < desired));
  if (isOpen && previous && isProblem(previous.state) && !timers.hasLasted(`open/${name}`, MAINTENANCE_MS))
    return kept(context, name);
  if (root) return byRoot("Degraded");
  return { state: active.some(({ state }) => state === "Starting") ? "Starting" : "Healthy" };
}

/** Whether a site has answered its last check. Until a new leader has responses, the previous report applies. */
function isAnswering({ previous }: ApplicationContext, fronts: readonly { readonly route: Route }[]): boolean {
  return fronts
    .flatMap(({ route }) => route.probes)
    .some(({ visits }) =>
      visits.length === 0 ? previous?.state === "Degraded" : visits.some(({ grade }) => grade === GRADE.answer),
    );
}

function failedRun({ name, workload }: Service): Explanation {
  const fix = inScopeOf(workload.object, sh`tri logs ${name} --tail 50`);
  return { reason: `the last run of ${name} has failed`, fix };
}

function worstSymptom(context: ApplicationContext, fronts: readonly { route: Route; service: Service }[]) {
  const isKnown = (id: string): boolean => context.previous?.symptom === id;
  const symptoms = fronts.flatMap(({ route, service }) => {
    const usualMs = context.usualMs.get(route.service);
    const symptom = symptomOf({ ...context, isKnown, usualMs }, route);
    return symptom ? { ...symptom, service } : [];
  });
  return symptoms.toSorted((a, b) => urgencyOf(b) - urgencyOf(a))[0];
}

export const urgencyOf = ({ state }: { readonly state: string }): number => HEALTH_STATES.indexOf(state as HealthState);

/** Returns the services that visitors need: the exposed services, databases, and the dependencies of both. */
function essentialOf(services: readonly Service[], fronts: readonly { readonly service: Service }[]): Set<Service> {
  // A site may depend on its database only through a migration that has completed.
  const byName = indexed(services);
  const found = new Set([...fronts.map(({ service }) => service), ...services.filter(isDatabase)]);
  for (const service of found) for (const other of dependenciesOf(service, byName)) found.add(other);
  return found;
}

/** Returns the service whose problem probably causes those of the others. */
function rootOf(active: readonly Service[], essential: ReadonlySet<Service>): Service | undefined {
  const impaired = active.filter(({ state }) => isProblem(state));
  const byName = indexed(impaired);
  const rank = (one: Service): string =>
    [
      one.state === "Down",
      essential.has(one),
      one.lostNode !== undefined,
      isDatabase(one),
      dependenciesOf(one, byName).length === 0,
      one.kind !== "CronJob",
    ].join();
  // The criteria apply in order, since "true" sorts after "false".
  return impaired.map((one) => ({ one, rank: rank(one) })).toSorted((a, b) => b.rank.localeCompare(a.rank))[0]?.one;
}
