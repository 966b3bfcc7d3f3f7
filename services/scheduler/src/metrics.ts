import type { Counter, Histogram, Registry } from "@trireme/telemetry";

/** The only scheduling profile. */
const PROFILE = "default-scheduler";

/** Cap on the `attempts` label. Higher counts share one series. */
const MAX_ATTEMPTS_LABEL = 16;

/** Number of pending pods per queue. */
export interface PendingPods {
  readonly active: number;
  readonly backoff: number;
  readonly unschedulable: number;
}

/** Scheduler metrics, named as in kube-scheduler so that existing dashboards work. */
export interface SchedulerMetrics {
  readonly algorithmSeconds: Histogram;
  readonly preemptions: Counter;
  attempt(result: "scheduled" | "unschedulable" | "error", seconds: number): void;
  /** Records the time from a pod's creation to its binding and the number of attempts. */
  scheduled(seconds: number, attempts: number): void;
  /** Registers a gauge that calls `read` at each scrape. */
  observePending(read: () => PendingPods): void;
}

export function createSchedulerMetrics(registry: Registry): SchedulerMetrics {
  const labels = ["result", "profile"] as const;
  const attempts: Counter<(typeof labels)[number]> = registry.counter(
    "scheduler_schedule_attempts_total",
    "Attempts to schedule pods, by result.",
    labels,
  );
  const attemptSeconds = registry.histogram(
    "scheduler_scheduling_attempt_duration_seconds",
    "Duration of scheduling attempts, including the binding.",
    labels,
  );
  const sli = registry.histogram(
    "scheduler_pod_scheduling_sli_duration_seconds",
    "Time from a pod's creation to its binding.",
    ["attempts"] as const,
  );
  return {
    algorithmSeconds: registry.histogram(
      "scheduler_scheduling_algorithm_duration_seconds",
      "Duration of the scheduling algorithm.",
    ),
    preemptions: registry.counter("scheduler_preemption_attempts_total", "Attempts to preempt pods."),
    attempt(result, seconds) {
      attempts.inc({ result, profile: PROFILE });
      attemptSeconds.observe(seconds, { result, profile: PROFILE });
    },
    scheduled(seconds, count) {
      sli.observe(Math.max(0, seconds), { attempts: Math.min(count, MAX_ATTEMPTS_LABEL) });
    },
    observePending(read) {
      registry.gauge("scheduler_pending_pods", "Pending pods, by queue.", ["queue"] as const, (gauge) => {
        const { active, backoff, unschedulable } = read();
        gauge.set(active, { queue: "active" });
        gauge.set(backoff, { queue: "backoff" });
        gauge.set(unschedulable, { queue: "unschedulable" });
      });
    },
  };
}
