/** What the responses of a route say about an application whose pods are ready. */
import { type Node, REJECTED_INGRESSES, isExcludedFromLoadBalancers, isNodeReady } from "@trireme/api";
import { holderConditionOf } from "@trireme/contracts";
import { faultOf } from "./evidence.ts";
import type { Context, Explanation, Probed, Route } from "./facts.ts";
import { GRADE } from "./site.ts";

type Check = keyof typeof CONFIRM_MS;

export interface Symptom {
  /** The same as long as one check of one route fails. */
  readonly id: string;
  readonly state: "Down" | "Degraded" | "Slow";
  /** Continues a sentence that starts with the service. */
  readonly message: string;
  /** Whether requests get no response. Logs then show nothing, and a restart helps. */
  readonly isSilent?: boolean;
}

interface ProxyFault extends Explanation {
  readonly state: "Down" | "Degraded";
}

export interface RouteContext extends Context {
  /** Whether the previous report has this symptom. It then needs no confirmation, and has a lower threshold. */
  readonly isKnown: (id: string) => boolean;
  /** The usual latency of the route, in milliseconds. */
  readonly usualMs: number | undefined;
}

/** Fewer requests say little about a share or a mean. */
export const MIN_REQUESTS = 10;
const ERROR_SHARE = { raise: 0.25, keep: 0.1 };
/** How long a symptom must last. One burst of errors stays in the figures for 30 s. */
const CONFIRM_MS = { status: 8_000, refusal: 8_000, silence: 15_000, outage: 10_000, errors: 35_000, slow: 60_000 };
/** A route is slow above both this latency and this multiple of its usual one. */
const SLOW = { ms: 2_000, factor: 5 };

const symptomId = (type: Check, { service }: Route, path = ""): string => `${type}/${service}${path}`;

export function symptomOf(context: RouteContext, route: Route): Symptom | undefined {
  const { isKnown, timers, usualMs } = context;
  const confirmed = (type: Check, symptom: Symptom): Symptom | undefined =>
    timers.hasLasted(symptomId(type, route), CONFIRM_MS[type]) || isKnown(symptom.id) ? symptom : undefined;
  const { requests = 0, errors = 0, latencyMs = 0 } = route.traffic ?? {};
  const isBusy = requests >= MIN_REQUESTS;
  // While real traffic succeeds, only the probe's path or the API's proxy may be failing. Its figures omit refusals.
  const isServed = isBusy && errors / requests < ERROR_SHARE.keep;
  const broken = route.probes
    .flatMap((probe) => probeSymptom(context, route, probe) ?? [])
    .filter(({ type }) => !isServed || type === "refusal");
  if (broken.length > 0) {
    const isTotal = broken.length === route.probes.length && broken.every((one) => one.isTotal);
    const { id, type, message } = broken[0]!;
    const symptom = confirmed(type, {
      id,
      state: isTotal ? "Down" : "Degraded",
      message,
      isSilent: type === "silence",
    });
    if (symptom !== undefined) return symptom;
  }
  if (!isBusy) return undefined;
  const failing = symptomId("errors", route);
  const outage = symptomId("outage", route);
  const slow = symptomId("slow", route);
  const wasDown = isKnown(outage);
  const down = failsAll(route, wasDown)
    ? confirmed("outage", { id: outage, state: "Down", message: "responds to all visitors with server errors" })
    : undefined;
  if (down || errors / requests >= ERROR_SHARE[wasDown || isKnown(failing) ? "keep" : "raise"]) {
    const message = "responds to many requests with server errors, or not in time";
    const degraded = { id: failing, state: "Degraded", message } as const;
    return down ?? (wasDown ? degraded : confirmed("errors", degraded));
  }
  const limitMs = Math.max(SLOW.ms, SLOW.factor * (usualMs ?? Infinity)) / (isKnown(slow) ? 2 : 1);
  if (latencyMs <= limitMs) return undefined;
  return confirmed("slow", { id: slow, state: "Slow", message: "responds much later than usual" });
}

/**
 * Whether the latest responses to visitors are all errors. One visitor or one node can add any number of errors, but
 * cannot remove the success of another. A pause of the visitors does not end an outage.
 */
function failsAll({ recent, traffic }: Route, wasDown: boolean): boolean {
  if (recent === undefined || recent.errors < recent.requests) return false;
  return (traffic?.errors ?? 0) >= MIN_REQUESTS && (recent.requests > 0 || wasDown);
}

/**
 * Returns why the ingress proxy of a node does not serve a route. That is an outage if it applies to the holder of the
 * cluster's address, or to all nodes that receive visitors.
 */
export function proxyFaultOf(context: Context, { ingresses = [] }: Route): ProxyFault | undefined {
  if (ingresses.length === 0) return undefined;
  const entries = [...context.nodes.values()].filter((one) => isNodeReady(one) && !isExcludedFromLoadBalancers(one));
  const faults = entries.map((node) => faultOn(context, node, ingresses));
  const ofHolder = faults[entries.findIndex((node) => holderConditionOf(node)?.status === "True")];
  if (ofHolder?.state === "Down") return ofHolder;
  const first = faults.find(Boolean);
  return first && { ...first, state: faults.every((one) => one?.state === "Down") ? "Down" : "Degraded" };
}

/** Returns the fault that the visitors of one node meet. */
function faultOn({ clusterAlerts }: Context, { metadata }: Node, ingresses: readonly string[]): ProxyFault | undefined {
  const alert = faultOf(clusterAlerts, metadata.name, ["ProxyFailing"]);
  if (alert !== undefined) return { state: "Down", reason: alert.summary, fix: alert.fix, cause: alert.id };
  const rejected = ingresses.filter((uid) => metadata.annotations?.[REJECTED_INGRESSES]?.includes(uid));
  if (rejected.length === 0) return undefined;
  return {
    state: rejected.length === ingresses.length ? "Down" : "Degraded",
    reason: `the ingress proxy of ${metadata.name} rejects the configuration of a host name`,
    fix: `check its certificate and passwords; log/agent.log in the data directory of ${metadata.name} has the error`,
  };
}

function probeSymptom({ isKnown }: RouteContext, route: Route, { path, required, visits }: Probed) {
  const [first] = visits;
  if (first === undefined || first.grade === GRADE.answer) return undefined;
  const type = (["silence", "status", "refusal"] as const)[first.grade];
  const id = symptomId(type, route, path);
  // A new leader has not seen how the site responded before.
  const needed = isKnown(id) ? Math.max(required, first.grade + 1) : required;
  if (first.grade >= needed) return undefined;
  const message = type === "silence" ? `does not respond at ${path}` : `responds to ${path} with HTTP ${first.status}`;
  return { id, type, message, isTotal: visits.every(({ grade }) => grade < needed) };
}
