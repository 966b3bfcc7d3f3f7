/**
 * Tells an overload from a fault. In both, requests go unserved. Only in an overload do clearly more arrive than the
 * service has been shown to serve.
 */
import { type HorizontalPodAutoscaler, formatTime } from "@trireme/api";
import { overloadId } from "@trireme/diagnosis";
import { autoscalerOf, declaredConcurrencyOf, declaredRateOf } from "./autoscaler.ts";
import type { Context, Finding, Load, Route } from "../facts.ts";
import { DRAINING, limitOf } from "./limit.ts";
import { type Service, dependenciesOf, indexed, serves } from "../service.ts";

/** The period of the figures `recent`, in seconds. */
const RECENT_SECONDS = 6;
/** A service fails if it leaves both a share and a number of its requests unserved. An overload lowers the share. */
const UNSERVED = { raise: 0.1, keep: 0.05, requests: 5 };
/** A rush exceeds the capacity by this factor, plus this many standard deviations of random arrivals. */
const RUSH = { factor: 1.2, deviations: 4 };
/** The requests per second that a replica without a declared target is assumed to serve. */
const ASSUMED_RATE = 5;
/** Requests are queued if they wait longer than both this time and this multiple of their usual time. */
const QUEUED = { seconds: 2, factor: 5 };
/** Time constant with which a peak stops counting as the usual load. */
const USUAL_MS = 3_600_000;
/** A shorter overload is not reported, and a shorter relief does not end one. */
const CONFIRM_MS = 4_000;
/** A program works off its queue after a rush. That may take this multiple of the rush's duration, up to `maxMs`. */
const DRAIN = { factor: 5, maxMs: 300_000 };
/** The errors of an overload stay in the figures of the proxies for 30 s. */
const AFTERMATH_MS = 35_000;
/** The reported figures change at most this often, and only by this share of the arrivals. */
const FIGURES = { holdMs: 10_000, change: 0.25 };
/** An autoscaler gets the time to end an overload before a person is alerted. */
const ALERT_DELAY_MS = { limited: 30_000, transient: 60_000 };

/** Requests per second. */
interface Figures {
  readonly arrivals: number;
  readonly answers: number;
}

/** An overload and its aftermath. */
interface Episode {
  readonly since: number;
  /** When the arrivals last were a rush. */
  readonly rushAt: number;
  /** Since when the service serves its requests again. */
  readonly relievedAt?: number;
  readonly shown: Figures & { readonly at: number };
}

/** The memory of one workload. Its figures change neither while it fails nor during an episode. */
export interface Capacity {
  /** The highest rate that it has recently served, in requests per second. */
  readonly served: number;
  readonly replicas: number;
  /** The mean duration of a request, as last measured. */
  readonly requestSeconds?: number | undefined;
  /** The mean time until a response begins, as last measured. */
  readonly responseSeconds?: number | undefined;
  readonly episode?: Episode | undefined;
}

export interface Overload {
  readonly service: Service;
  readonly finding: Finding;
  /** Whether it still serves some of its visitors. */
  readonly isServing: boolean;
}

export interface LoadState {
  /** The first is the cause of the application's state. */
  readonly overloads: readonly Overload[];
  /** Whether the figures of the proxies include the errors of an overload, so that they show no other fault. */
  readonly hasRushErrors: boolean;
  readonly capacities: readonly (readonly [name: string, Capacity])[];
}

/** Assesses the services of one application. `before` is undefined in the first decision of a leader. */
export function assessLoad(
  context: Context,
  services: readonly Service[],
  before: ReadonlyMap<string, Capacity> | undefined,
  symptom: string | undefined,
): LoadState {
  const tracked = services.flatMap((service) => {
    if (service.kind !== "Deployment" && service.kind !== "StatefulSet") return [];
    const load = totalOf(context.loads.filter((one) => serves(service, one)));
    const known = before?.get(service.name);
    if (load.arrivals === 0 && known === undefined) return [];
    const id = overloadId(service.name);
    const isReported = symptom === id || context.raised.has(id);
    const autoscaler = autoscalerOf(context, service);
    const observed = { service, load, autoscaler, responseSeconds: responseSecondsOf(context, service, load) };
    // A new leader cannot know the usual load. It assumes the present one, unless its predecessor has reported a rush.
    const initial = { served: before || isReported ? 0 : load.arrivals, replicas: Math.max(1, service.ready) };
    return { ...observed, capacity: advance(context, observed, known ?? initial, isReported) };
  });
  const overloaded = tracked.filter(({ capacity }) => isShown(context, capacity.episode));
  const blamed = withoutCallers(context, services, overloaded);
  return {
    overloads: blamed.map((one) => ({
      service: one.service,
      finding: findingOf(context, services, one),
      isServing: Math.round(one.capacity.episode!.shown.answers) > 0,
    })),
    hasRushErrors: tracked.some(({ capacity }) => capacity.episode !== undefined),
    capacities: tracked.map(({ service, capacity }) => [service.name, capacity]),
  };
}

/** Removes the responses that an overload has caused. While it lasts, the check of the site shows whether that is down. */
export function withoutRushErrors(routes: readonly Route[], { hasRushErrors, overloads }: LoadState): readonly Route[] {
  if (!hasRushErrors) return routes;
  return routes.map((route) => {
    return { ...route, traffic: undefined, recent: undefined, probes: overloads.length > 0 ? route.probes : [] };
  });
}

interface Observed {
  readonly service: Service;
  readonly load: ReturnType<typeof totalOf>;
  readonly autoscaler: HorizontalPodAutoscaler | undefined;
  /** Undefined unless the ingress proxy passes requests to the service. */
  readonly responseSeconds: number | undefined;
}

type Tracked = Observed & { readonly capacity: Capacity };

function totalOf(loads: readonly Load[]) {
  const sum = (figure: (load: Load) => number): number => loads.reduce((total, one) => total + figure(one), 0);
  return {
    arrivals: sum((one) => one.arrivals.recent),
    answers: sum((one) => one.answers.recent),
    open: sum((one) => one.open.recent),
    /** A mean that a short burst hardly raises. */
    steadyAnswers: sum((one) => one.answers.long),
  };
}

/** Each figure can be too high: the latency is a mean over 30 s, and the open requests include WebSockets. */
function responseSecondsOf({ routes }: Context, service: Service, load: Observed["load"]): number | undefined {
  const latencyMs = routes.find((route) => route.traffic && serves(service, route))?.traffic?.latencyMs;
  return latencyMs === undefined || load.answers === 0
    ? undefined
    : Math.min(latencyMs / 1000, load.open / load.answers);
}

/** A queue does not shrink once the service serves as many requests as arrive. */
function isQueued({ responseSeconds = 0 }: Observed, usual: Capacity): boolean {
  return responseSeconds > Math.max(QUEUED.seconds, QUEUED.factor * (usual.responseSeconds ?? 0));
}

function leavesUnserved({ arrivals, answers }: Figures, episode: Episode | undefined): boolean {
  const share = episode === undefined ? UNSERVED.raise : UNSERVED.keep;
  return arrivals - answers >= Math.max(share * arrivals, UNSERVED.requests / RECENT_SECONDS);
}

/**
 * Returns the requests per second that one replica serves: at least as many as it has served before. `answers` is the
 * rate of the service while it is full, if it has one. That replaces the declared or assumed rate, which may be far off.
 */
function ratePerReplica({ autoscaler, service }: Observed, capacity: Capacity, answers = 0): number {
  const { replicas, requestSeconds = 0, responseSeconds = 0, served } = capacity;
  const concurrency = declaredConcurrencyOf(autoscaler);
  // By Little's law, a limit of open requests also limits their rate. A program may work on only one at a time.
  const possible = concurrency === undefined ? 1 / responseSeconds : concurrency / requestSeconds;
  const expected = declaredRateOf(autoscaler) ?? Math.min(ASSUMED_RATE, possible);
  return Math.max(served / replicas, Math.round(answers) > 0 ? answers / Math.max(1, service.ready) : expected);
}

function isRush(arrivals: number, observed: Observed, capacity: Capacity): boolean {
  const rate = ratePerReplica(observed, capacity) * capacity.replicas;
  return arrivals > RUSH.factor * rate + RUSH.deviations * Math.sqrt(rate / RECENT_SECONDS);
}

/** A full program lets requests wait, or it rejects the excess. One that fails all requests at once is broken. */
function isFull({ arrivals, answers, open }: Observed["load"], { served }: Capacity): boolean {
  const waitSeconds = open / arrivals;
  return waitSeconds >= 1 || answers > served / 2;
}

function advance(context: Context, observed: Observed, capacity: Capacity, isReported: boolean): Capacity {
  const episode = nextEpisode(context, observed, capacity, isReported);
  const { load, service } = observed;
  if (episode !== undefined || leavesUnserved(load, episode) || service.ready === 0) return { ...capacity, episode };
  const kept = Math.exp(-context.elapsedMs / USUAL_MS) * Math.min(1, service.ready / capacity.replicas);
  const requestSeconds = load.answers > 0 ? load.open / load.answers : capacity.requestSeconds;
  const responseSeconds = observed.responseSeconds ?? capacity.responseSeconds;
  const served = Math.max(load.steadyAnswers, kept * capacity.served);
  return { served, replicas: service.ready, requestSeconds, responseSeconds };
}

function nextEpisode(context: Context, observed: Observed, capacity: Capacity, isReported: boolean) {
  const { now, timers } = context;
  const { load } = observed;
  const { episode } = capacity;
  const isOpen = episode !== undefined && !isOver(context, episode);
  const fails = leavesUnserved(load, episode) || (isOpen && isQueued(observed, capacity));
  const latest = { arrivals: load.arrivals, answers: load.answers, at: now };
  const rushes = fails && isRush(load.arrivals, observed, capacity);
  if (isOpen && (fails || isSiteDown(context))) {
    const { since, shown } = episode;
    const rushAt = rushes ? now : episode.rushAt;
    // A service that still fails then, under its usual load, has a fault.
    if (now > rushAt + Math.min(DRAIN.maxMs, DRAIN.factor * (rushAt - since))) return undefined;
    return { since, rushAt, shown: shown.at >= since + CONFIRM_MS && isHeld(shown, latest) ? shown : latest };
  }
  if (rushes && isReported) return { since: now - CONFIRM_MS, rushAt: now, shown: latest };
  if (rushes && isFull(load, capacity)) return { since: now, rushAt: now, shown: latest };
  if (episode === undefined || fails) return undefined;
  const { relievedAt = now } = episode;
  return timers.hasPassed(relievedAt + AFTERMATH_MS) ? undefined : { ...episode, relievedAt };
}

const isOver = ({ timers }: Context, { relievedAt }: Episode): boolean =>
  relievedAt !== undefined && timers.hasPassed(relievedAt + CONFIRM_MS);

function isShown(context: Context, episode: Episode | undefined): boolean {
  if (episode === undefined || isOver(context, episode)) return false;
  const { relievedAt = Infinity, since } = episode;
  return relievedAt > since + CONFIRM_MS && context.timers.hasPassed(since + CONFIRM_MS);
}

/** The queues of the pods can outlast their visitors, and only the controller's own requests then show them. */
function isSiteDown({ routes }: Context): boolean {
  const probes = routes.flatMap((route) => route.probes);
  return probes.some(({ required, visits }) => visits.length > 0 && visits.every(({ grade }) => grade < required));
}

function isHeld(shown: Episode["shown"], latest: Episode["shown"]): boolean {
  const change = Math.max(Math.abs(latest.arrivals - shown.arrivals), Math.abs(latest.answers - shown.answers));
  return latest.at < shown.at + FIGURES.holdMs || change <= FIGURES.change * shown.arrivals;
}

/** A proxy or another caller fails the requests of the service behind it, so only the latter is blamed. */
function withoutCallers({ routes }: Context, services: readonly Service[], overloaded: readonly Tracked[]) {
  const byName = indexed(services);
  const isFront = (service: Service): boolean => routes.some((route) => serves(service, route));
  const calls = (caller: Service, other: Service): boolean =>
    dependenciesOf(caller, byName).includes(other) || (isFront(caller) && !isFront(other));
  const causes = overloaded.filter((one) => !overloaded.some((other) => calls(one.service, other.service)));
  return causes.length > 0 ? causes : overloaded;
}

function findingOf(context: Context, services: readonly Service[], tracked: Tracked): Finding {
  const { autoscaler, capacity, service } = tracked;
  const { shown, since } = capacity.episode!;
  const wait = leavesUnserved(shown, capacity.episode) ? "" : " after a long wait";
  const needed = Math.ceil((RUSH.factor * shown.arrivals) / ratePerReplica(tracked, capacity, shown.answers));
  const limit = isRush(shown.arrivals, tracked, capacity)
    ? limitOf(context, services, { service, autoscaler, since, needed })
    : DRAINING;
  return {
    id: overloadId(service.name),
    type: "Overloaded",
    severity: "Warning",
    summary: `${service.name} is overloaded`,
    reason: `${describeFigures(shown)}${wait}; ${limit.clause}`,
    fix: limit.fix,
    since: formatTime(since),
    delayMs: limit.isTransient ? ALERT_DELAY_MS.transient : ALERT_DELAY_MS.limited,
  };
}

function describeFigures(figures: Figures): string {
  const [arrivals, answers] = [figures.arrivals, figures.answers].map((rate) => Math.round(rate));
  const arrive = arrivals === 1 ? "request arrives" : "requests arrive";
  return `${arrivals} ${arrive} each second, ${answers} ${answers === 1 ? "is" : "are"} served`;
}
