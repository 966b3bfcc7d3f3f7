import type { HorizontalPodAutoscaler } from "@trireme/api";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import {
  type Generated,
  type Model,
  type Reconciliation,
  type World,
  checkHistories,
} from "../../../testing/history-harness.ts";
import { NO_HISTORY, withScaling } from "./behavior.ts";
import { decideAutoscaler } from "./decide.ts";

const MIN = 2;
const MAX = 8;
const PERIOD_SECONDS = 30;
const settings = fc.record({ step: fc.integer({ min: 1, max: 4 }), windowSeconds: fc.constantFrom(0, 40) });

/** A queue with a target of one item per pod. */
function model(world: World, { step, windowSeconds }: Generated<typeof settings>): Model {
  const metric = {
    type: "External",
    external: { metric: { name: "queue" }, target: { type: "AverageValue", averageValue: "1" } },
  };
  const policies = [{ type: "Pods", value: step, periodSeconds: PERIOD_SECONDS }];
  const behavior = { scaleUp: { policies }, scaleDown: { policies, stabilizationWindowSeconds: windowSeconds } };
  const autoscaler: HorizontalPodAutoscaler = {
    metadata: { name: "h" },
    spec: {
      scaleTargetRef: { kind: "Deployment", name: "d" },
      minReplicas: MIN,
      maxReplicas: MAX,
      metrics: [metric],
      behavior,
    },
  };
  let replicas = 4;
  let history = NO_HISTORY;
  let queue: number | undefined = 4;
  const log: { at: number; replicas: number; queue: number }[] = [];
  const recent = (seconds: number) => log.filter(({ at }) => at > world.now - seconds * 1000);
  const clamp = (count: number): number => Math.min(MAX, Math.max(MIN, count));

  function scale(to: number): void {
    expect(queue, "no scaling without a metric").toBeDefined();
    expect(to).toBe(clamp(to));
    expect(Math.sign(to - replicas)).toBe(Math.sign(queue! - replicas));
    const atPeriodStart = recent(PERIOD_SECONDS)[0]!.replicas;
    expect((to - atPeriodStart) * Math.sign(to - replicas), "policy").toBeLessThanOrEqual(step);
    if (to < replicas)
      expect(
        recent(windowSeconds).filter((one) => one.queue > to),
        "stabilization",
      ).toEqual([]);
    history = withScaling(history, replicas, to, world.now);
    replicas = to;
  }

  function reconcile(): Reconciliation {
    const reading =
      queue === undefined ? { error: "adapter is down" } : { samples: [{ name: "", milli: queue * 1000 }] };
    const target = { specReplicas: replicas, statusReplicas: replicas, pods: [] };
    const decision = decideAutoscaler(
      { ...target, autoscaler, readings: new Map([[metric, reading]]), history },
      world.now,
    );
    log.push({ at: world.now, replicas, queue: queue ?? 0 });
    history = decision.history;
    return { writes: decision.replicas === undefined ? [] : [() => scale(decision.replicas!)], requeueAfterMs: 60_000 };
  }

  return {
    state: () => replicas,
    reconcilers: () => [reconcile],
    disturbances: [(pick) => (queue = pick % 5 === 0 ? undefined : pick % 12)],
    heal: () => {
      queue ??= 3;
    },
    checkGoal: () => expect(replicas).toBe(clamp(queue!)),
  };
}

it("an autoscaler keeps its bounds, policies and window, and reaches its target", () =>
  checkHistories(settings, model));
