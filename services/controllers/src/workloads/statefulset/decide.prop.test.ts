import { type Pod, type StatefulSet, isPodTerminal } from "@trireme/api";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import {
  BROKEN,
  type Generated,
  type Model,
  type Reconciliation,
  SELECTOR,
  type World,
  amountOf,
  checkHistories,
  imageOf,
  limits,
  pickImage,
  templateOf,
} from "../../../testing/history-harness.ts";
import { isReady } from "../../shared/ownership.ts";
import { REVISION_LABEL } from "../revisions.ts";
import { decideStatefulSet } from "./decide.ts";

const settings = fc.record({
  podManagementPolicy: fc.constantFrom("OrderedReady", "Parallel"),
  minReadySeconds: fc.constantFrom(0, 5),
  maxUnavailable: limits,
});
const ordinalOf = (pod: Pod): number => Number(pod.metadata.name.slice("db-".length));

function model(world: World, { maxUnavailable, ...policy }: Generated<typeof settings>): Model {
  const ordinals = { start: 0 };
  const rollingUpdate = { partition: 0, maxUnavailable };
  const spec = {
    ...policy,
    replicas: 4,
    ordinals,
    updateStrategy: { rollingUpdate },
    selector: SELECTOR,
    template: templateOf("v1"),
  };
  const set: StatefulSet = { metadata: { name: "db", uid: "db" }, spec };
  const isOrdered = policy.podManagementPolicy === "OrderedReady";
  const desired = (): number[] => Array.from({ length: spec.replicas }, (_, i) => ordinals.start + i);
  const isDesired = (pod: Pod): boolean => desired().includes(ordinalOf(pod));
  const isOutdated = (pod: Pod): boolean =>
    imageOf(pod) !== imageOf(spec.template) && ordinalOf(pod) >= ordinals.start + rollingUpdate.partition;
  const unavailable = (): number[] => {
    const available = world.available(spec.minReadySeconds).map(ordinalOf);
    return desired().filter((ordinal) => !available.includes(ordinal));
  };

  function create(ordinal: number, revision: string): void {
    expect(world.pods.map(ordinalOf), "an ordinal never exists twice").not.toContain(ordinal);
    if (isOrdered) expect(unavailable()[0], "all predecessors are available").toBe(ordinal);
    const isHeldBack = ordinal < ordinals.start + rollingUpdate.partition;
    expect(revision).toBe(isHeldBack ? set.status!.currentRevision : imageOf(spec.template));
    world.create(set, templateOf(revision, { [REVISION_LABEL]: revision })).metadata.name = `db-${ordinal}`;
  }

  function remove(pod: Pod): void {
    const isHigher = (other: Pod): boolean => ordinalOf(other) > ordinalOf(pod);
    world.delete(pod);
    if (!isDesired(pod)) {
      if (!isOrdered) return;
      expect(unavailable(), "a scale-down waits for unhealthy pods").toEqual([]);
      expect(
        world.pods.filter((other) => isHigher(other) && !isDesired(other)),
        "and for successors",
      ).toEqual([]);
    } else if (!isPodTerminal(pod)) {
      expect(isOutdated(pod), "only outdated pods from the partition on are replaced").toBe(true);
      if (!isReady(pod)) return;
      expect(unavailable().length).toBeLessThanOrEqual(Math.ceil(amountOf(maxUnavailable, spec.replicas)));
      expect(world.active.filter(isDesired).filter(isHigher).filter(isOutdated), "updates descend").toEqual([]);
    }
  }

  function reconcile(): Reconciliation {
    const observed = { set, updateRevision: imageOf(spec.template), pods: world.pods, isLost: () => false };
    const { actions, status, requeueAfterMs } = decideStatefulSet(observed, world.now);
    const writes = actions.map(
      (one) => () => (one.type === "create" ? create(one.ordinal, one.revision) : remove(one.pod)),
    );
    return { writes: [...writes, () => (set.status = status)], requeueAfterMs };
  }

  return {
    state: () => set,
    reconcilers: () => [reconcile],
    disturbances: [
      ...world.podFaults(),
      (pick) => (spec.template = templateOf(pickImage(pick))),
      (pick) => (spec.replicas = 1 + (pick % 6)),
      (pick) => (ordinals.start = pick % 3),
      (pick) => (rollingUpdate.partition = pick % 4),
    ],
    heal() {
      spec.template = templateOf("v2");
      rollingUpdate.partition = 0;
      // As in Kubernetes, several broken pods block an ordered scale-down until a user deletes them.
      for (const pod of world.active) if (imageOf(pod) === BROKEN && !isDesired(pod)) world.delete(pod);
    },
    checkGoal() {
      const { replicas } = spec;
      expect([unavailable(), world.pods.length, world.pods.filter(isOutdated)]).toEqual([[], replicas, []]);
      expect(set.status).toMatchObject({
        replicas,
        availableReplicas: replicas,
        currentRevision: imageOf(spec.template),
      });
    },
  };
}

it("a StatefulSet keeps identity, order and maxUnavailable, and converges", () => checkHistories(settings, model));
