import { type Pod, type PodDisruptionBudget, formatTime } from "@trireme/api";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import {
  type Generated,
  type Model,
  type Reconciliation,
  type World,
  amountOf,
  checkHistories,
  limits,
  templateOf,
  withOne,
} from "../../../testing/history-harness.ts";
import { decideDisruptions } from "./decide.ts";

const REPLICAS = 5;
const settings = fc.record({ field: fc.constantFrom("minAvailable", "maxUnavailable"), limit: limits });

function model(world: World, { field, limit }: Generated<typeof settings>): Model {
  const budget: PodDisruptionBudget = { metadata: { name: "b", uid: "b" }, spec: { [field]: limit } };
  const amount = Math.ceil(amountOf(limit, REPLICAS));
  const required = field === "minAvailable" ? amount : REPLICAS - amount;
  let cache = { pods: [] as Pod[], at: world.now };
  const refresh = (): void => {
    cache = { pods: structuredClone(world.pods), at: world.now };
  };

  /** Acts as the apiserver, which charges the budget in the transaction that deletes the pod. */
  function evict(pod: Pod): void {
    const { disruptionsAllowed = 0, disruptedPods } = budget.status!;
    if (disruptionsAllowed === 0) return;
    const charged = { ...disruptedPods, [pod.metadata.name]: formatTime(world.now) };
    budget.status = { ...budget.status, disruptionsAllowed: disruptionsAllowed - 1, disruptedPods: charged };
    world.delete(pod);
    expect(world.available().length).toBeGreaterThanOrEqual(required);
  }

  function reconcile(): Reconciliation {
    // The protocol tolerates a cache that is up to two minutes old.
    if (world.now - cache.at > 100_000) refresh();
    const observed = {
      budget,
      pods: cache.pods,
      isLost: () => false,
      scaleOf: () => ({ uid: "b", replicas: REPLICAS }),
    };
    const { status, requeueAfterMs } = decideDisruptions(observed, world.now);
    return { writes: [() => (budget.status = status)], requeueAfterMs };
  }

  const replace = () => world.active.length < REPLICAS && world.create(budget, templateOf("v1"));
  return {
    state: () => [budget, cache.pods],
    reconcilers: () => [reconcile, () => ({ writes: [replace] }), () => ({ writes: [refresh] })],
    disturbances: [(pick) => withOne(world.available(), pick, evict), () => world.available().forEach(evict)],
    checkGoal() {
      expect([budget.status!.disruptionsAllowed, budget.status!.disruptedPods]).toEqual([
        REPLICAS - required,
        undefined,
      ]);
    },
  };
}

it("evictions never break a budget despite a stale cache, and are allowed again", () =>
  checkHistories(settings, model));
