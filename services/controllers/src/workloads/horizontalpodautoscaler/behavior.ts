import {
  type HPAScalingRules,
  type HorizontalPodAutoscaler,
  SCALE_DOWN_DEFAULTS,
  SCALE_UP_DEFAULTS,
} from "@trireme/api";

/** Kubernetes' default stabilization window for scaling down. */
const SCALE_DOWN_WINDOW_SECONDS = 300;

/** Maximum window or period that the API accepts. */
const MAX_WINDOW_MS = 3600_000;

/** Cap on stored recommendations. At the sync interval, even the longest window holds fewer. */
const MAX_HISTORY = 4096;

/** A timestamped recommendation or scale event. */
export interface Entry {
  readonly atMs: number;
  readonly replicas: number;
}

/** An autoscaler's past recommendations and scale events. Kept only in memory, so a new leader starts with none. */
export interface History {
  readonly recommended: readonly Entry[];
  readonly added: readonly Entry[];
  readonly removed: readonly Entry[];
}

export const NO_HISTORY: History = { recommended: [], added: [], removed: [] };

/** The allowed number of replicas, and the conditions that explain it. */
export interface Allowed {
  readonly replicas: number;
  readonly history: History;
  readonly able: { readonly reason: string; readonly message: string };
  readonly limited: { readonly status: "True" | "False"; readonly reason: string; readonly message: string };
}

type Rules = Required<Pick<HPAScalingRules, "stabilizationWindowSeconds" | "selectPolicy" | "policies">>;

function rulesOf(rules: HPAScalingRules | undefined, direction: "up" | "down"): Rules {
  const defaults = direction === "up" ? SCALE_UP_DEFAULTS : SCALE_DOWN_DEFAULTS;
  return {
    stabilizationWindowSeconds:
      rules?.stabilizationWindowSeconds ?? (direction === "up" ? 0 : SCALE_DOWN_WINDOW_SECONDS),
    selectPolicy: rules?.selectPolicy ?? defaults.selectPolicy,
    policies: rules?.policies ?? defaults.policies.map((policy) => ({ ...policy })),
  };
}

/** Applies the stabilization windows, scaling policies and replica limits of an autoscaler to a recommendation. */
export function applyBehavior(
  { spec }: HorizontalPodAutoscaler,
  current: number,
  desired: number,
  before: History,
  now: number,
): Allowed {
  const up = rulesOf(spec.behavior?.scaleUp, "up");
  const down = rulesOf(spec.behavior?.scaleDown, "down");
  // Seed an empty history with the current replica count, so that a new leader does not scale down immediately.
  const past = before.recommended.length === 0 ? [{ atMs: now, replicas: current }] : before.recommended;
  const since = (seconds: number): number[] =>
    past.filter(({ atMs }) => atMs > now - seconds * 1000).map(({ replicas }) => replicas);
  const floor = Math.min(desired, ...since(up.stabilizationWindowSeconds));
  const ceiling = Math.max(desired, ...since(down.stabilizationWindowSeconds));
  const stable = Math.max(floor, Math.min(ceiling, current));
  const history = withRecommendation({ ...before, recommended: past }, desired, now);
  return { ...applyLimits(spec, current, stable, { up, down }, history, now), able: ableOf(desired, stable), history };
}

function ableOf(desired: number, stable: number): Allowed["able"] {
  if (stable > desired) {
    const message = "recent recommendations were higher than current one, applying the highest recent recommendation";
    return { reason: "ScaleDownStabilized", message };
  }
  if (stable < desired) {
    const message = "recent recommendations were lower than current one, applying the lowest recent recommendation";
    return { reason: "ScaleUpStabilized", message };
  }
  return { reason: "ReadyForNewScale", message: "recommended size matches current size" };
}

function applyLimits(
  { minReplicas = 1, maxReplicas }: HorizontalPodAutoscaler["spec"],
  current: number,
  desired: number,
  { up, down }: { readonly up: Rules; readonly down: Rules },
  history: History,
  now: number,
): Pick<Allowed, "replicas" | "limited"> {
  const limited = (replicas: number, reason: string, message: string): Pick<Allowed, "replicas" | "limited"> => ({
    replicas,
    limited: { status: "True", reason, message },
  });
  if (desired > current) {
    const limit = Math.max(current, limitOf(up, "up", current, history, now));
    if (desired > maxReplicas && maxReplicas <= limit) {
      return limited(
        maxReplicas,
        "TooManyReplicas",
        "the desired replica count is more than the maximum replica count",
      );
    }
    if (desired > limit)
      return limited(
        limit,
        "ScaleUpLimit",
        "the desired replica count is increasing faster than the maximum scale rate",
      );
  } else if (desired < current) {
    const limit = Math.min(current, limitOf(down, "down", current, history, now));
    if (desired < minReplicas && minReplicas >= limit) {
      return limited(minReplicas, "TooFewReplicas", "the desired replica count is less than the minimum replica count");
    }
    if (desired < limit)
      return limited(
        limit,
        "ScaleDownLimit",
        "the desired replica count is decreasing faster than the maximum scale rate",
      );
  }
  const message = "the desired count is within the acceptable range";
  const replicas = Math.min(maxReplicas, Math.max(minReplicas, desired));
  if (replicas < desired) {
    return limited(replicas, "TooManyReplicas", "the desired replica count is more than the maximum replica count");
  }
  if (replicas > desired) {
    return limited(replicas, "TooFewReplicas", "the desired replica count is less than the minimum replica count");
  }
  return { replicas, limited: { status: "False", reason: "DesiredWithinRange", message } };
}

/** Returns the furthest replica count that the scaling policies currently allow in `direction`. */
function limitOf(rules: Rules, direction: "up" | "down", current: number, history: History, now: number): number {
  if (rules.selectPolicy === "Disabled") return current;
  const limits = rules.policies.map(({ type, value, periodSeconds }) => {
    const changed = (entries: readonly Entry[]): number =>
      entries.filter(({ atMs }) => atMs > now - periodSeconds * 1000).reduce((sum, { replicas }) => sum + replicas, 0);
    const start = current - changed(history.added) + changed(history.removed);
    if (direction === "up") return type === "Pods" ? start + value : Math.ceil(start * (1 + value / 100));
    return type === "Pods" ? start - value : Math.floor(start * (1 - value / 100));
  });
  const widest = direction === "up" ? Math.max : Math.min;
  const narrowest = direction === "up" ? Math.min : Math.max;
  return rules.selectPolicy === "Min" ? narrowest(...limits) : widest(...limits);
}

/** Records a recommendation in the history. Of successive equal ones, only the last decides anything. */
export function withRecommendation(history: History, replicas: number, now: number): History {
  const kept = history.recommended.filter(({ atMs }) => atMs > now - MAX_WINDOW_MS);
  if (kept.at(-1)?.replicas === replicas) kept.pop();
  return { ...history, recommended: [...kept, { atMs: now, replicas }].slice(-MAX_HISTORY) };
}

/** Records a scale event in the history. */
export function withScaling(history: History, before: number, after: number, now: number): History {
  const kept = (entries: readonly Entry[]): Entry[] => entries.filter(({ atMs }) => atMs > now - MAX_WINDOW_MS);
  const change = { atMs: now, replicas: Math.abs(after - before) };
  return after > before
    ? { ...history, added: [...kept(history.added), change] }
    : { ...history, removed: [...kept(history.removed), change] };
}
