import type { Container, Probe } from "@trireme/api";
import type { ProbeFact } from "../facts.ts";

export type ProbeKind = "startup" | "readiness" | "liveness";

/** Result of one probe attempt. `message` is used in the event emitted on failure. */
export interface CheckResult {
  readonly ok: boolean;
  readonly message: string;
  /** Message of an event that is emitted although the probe succeeded. */
  readonly warning?: string;
  /** Set if the runtime is down. That is no failure of the container, and does not count. */
  readonly isUnknown?: boolean;
}

/** State of one container probe. Times are monotonic milliseconds. */
export interface ProbeState {
  readonly kind: ProbeKind;
  /** Consecutive counted successes (positive) or failures (negative). */
  readonly row: number;
  readonly result: "unknown" | "success" | "failure";
  /** Failures before this time are ignored, so that fast retries do not reach `failureThreshold` early. */
  readonly countFrom: number;
  readonly nextAt: number;
  /** When the quick checks began. Unset after the first success, and for a liveness probe. */
  readonly quickSince: number | undefined;
}

/** Until its first success, a probe pauses for this share of the time that it has waited, and at most for its period. */
const QUICK_SHARE = 1 / 20;
const MIN_PAUSE_MS = 50;

const seconds = (value: number | undefined, fallback: number): number => (value ?? fallback) * 1000;

/** Returns the probe of this kind, if the container has one. */
export function probeOf(container: Container, kind: ProbeKind): Probe | undefined {
  switch (kind) {
    case "startup":
      return container.startupProbe;
    case "readiness":
      return container.readinessProbe;
    case "liveness":
      return container.livenessProbe;
  }
}

/** Returns a probe's initial state. `startedAt` is the container's start time on the monotonic clock. */
export function beginProbe(kind: ProbeKind, probe: Probe, startedAt: number, now: number): ProbeState {
  const delay = seconds(probe.initialDelaySeconds, 0);
  // The first liveness check runs after one period: an early one has no benefit and would slow down the start.
  const first = kind === "liveness" && delay === 0 ? seconds(probe.periodSeconds, 10) : delay;
  const at = Math.max(now, startedAt + first);
  const quickSince = kind === "liveness" ? undefined : startedAt + delay;
  return { kind, row: 0, result: "unknown", countFrom: at, nextAt: at, quickSince };
}

export function afterCheck(state: ProbeState, probe: Probe, ok: boolean, now: number): ProbeState {
  const period = seconds(probe.periodSeconds, 10);
  if (ok) {
    const row = Math.max(0, state.row) + 1;
    const enough = state.kind === "readiness" ? (probe.successThreshold ?? 1) : 1;
    const result = row >= enough ? "success" : state.result;
    return { ...state, row, result, countFrom: now + period, nextAt: now + period, quickSince: undefined };
  }
  const quick = state.quickSince !== undefined;
  const pause = quick ? Math.min(period, Math.max(MIN_PAUSE_MS, (now - state.quickSince) * QUICK_SHARE)) : period;
  // Count at most one failure per probe period.
  if (quick && now < state.countFrom) return { ...state, row: Math.min(0, state.row), nextAt: now + pause };
  const row = Math.min(0, state.row) - 1;
  const result = -row >= (probe.failureThreshold ?? 3) ? "failure" : state.result;
  return { ...state, row, result, countFrom: now + period, nextAt: now + pause };
}

/** Whether the success of the startup probe is also the first of the readiness probe, as for a `healthcheck`. */
export function startupProvesReadiness({ readinessProbe, startupProbe }: Container): boolean {
  if (readinessProbe?.exec === undefined || readinessProbe.initialDelaySeconds) return false;
  const checkOf = (probe: Probe | undefined): string => JSON.stringify([probe?.exec, probe?.timeoutSeconds]);
  return checkOf(readinessProbe) === checkOf(startupProbe);
}

/** Combines a container's probe states into one result. The startup probe gates readiness and liveness. */
export function probeFact(container: Container, states: readonly ProbeState[]): ProbeFact {
  const of = (kind: ProbeKind): ProbeState | undefined => states.find((state) => state.kind === kind);
  const startup = of("startup");
  const started = container.startupProbe === undefined || known(startup);
  const ready = container.readinessProbe === undefined ? started : started && known(of("readiness"));
  const liveness = of("liveness");
  const failing = startup?.result === "failure" ? startup : liveness?.result === "failure" ? liveness : undefined;
  if (failing === undefined) return { started, ready };
  return { started, ready, failed: failing.kind === "startup" ? "startup" : "liveness" };
}

function known(state: ProbeState | undefined): boolean | undefined {
  return state === undefined || state.result === "unknown" ? undefined : state.result === "success";
}
