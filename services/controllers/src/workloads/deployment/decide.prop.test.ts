import { AUTO_ROLLBACK, type Deployment, type Pod, type ReplicaSet, formatTime, isPodTerminal } from "@trireme/api";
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
import { controllerOf, isActive } from "../../shared/ownership.ts";
import { decideReplicaSet } from "../replicaset/decide.ts";
import { type DeploymentAction, decideDeployment } from "./decide.ts";
import { rolledBack } from "./rollback.ts";

const settings = fc.record({
  type: fc.constantFrom("RollingUpdate", "RollingUpdate", "Recreate"),
  maxSurge: fc.oneof(fc.constant(0), limits),
  maxUnavailable: fc.oneof(fc.constant(0), limits),
  minReadySeconds: fc.constantFrom(0, 5),
  rollsBack: fc.boolean(),
  /** Whether pods fail and users scale. Otherwise, only the controllers can reduce availability. */
  isRough: fc.boolean(),
});
type Settings = Generated<typeof settings>;

/** A Deployment whose ReplicaSets are reconciled independently, so that their statuses are often stale. */
class DeploymentModel implements Model {
  readonly disturbances: Model["disturbances"];
  private readonly world: World;
  private readonly settings: Settings;
  private readonly sets = new Map<string, ReplicaSet>();
  private deployment: Deployment;

  constructor(world: World, chosen: Settings) {
    const { type, minReadySeconds, rollsBack, isRough, ...rollingUpdate } = chosen;
    this.world = world;
    this.settings = chosen;
    const timing = { minReadySeconds, progressDeadlineSeconds: 60 };
    this.deployment = {
      metadata: { name: "web", uid: "web", annotations: { [AUTO_ROLLBACK]: String(rollsBack) } },
      spec: {
        ...timing,
        replicas: 4,
        strategy: { type, rollingUpdate },
        selector: SELECTOR,
        template: templateOf("v1"),
      },
    };
    this.disturbances = [
      (pick) => (this.deployment.spec.template = templateOf(pickImage(pick))),
      (pick) => (this.deployment.spec.paused = pick % 4 === 0),
      ...(isRough ? [...world.podFaults(), (pick: number) => (this.deployment.spec.replicas = pick % 7)] : []),
    ];
  }

  state = () => [this.deployment, ...this.sets.values()];
  reconcilers = () => [() => this.reconcile(), ...[...this.sets.keys()].map((name) => () => this.reconcileSet(name))];

  heal(): void {
    const { spec } = this.deployment;
    spec.paused = false;
    // With zero replicas, even a broken template completes its rollout and is not rolled back.
    if (imageOf(spec.template) === BROKEN && (!this.settings.rollsBack || this.settings.isRough))
      spec.template = templateOf("v2");
  }

  checkGoal(): void {
    const { replicas = 0, template } = this.deployment.spec;
    expect(this.world.active.map(imageOf)).toEqual(Array.from({ length: replicas }, () => imageOf(template)));
    expect(this.deployment.status).toMatchObject({ replicas, updatedReplicas: replicas, availableReplicas: replicas });
  }

  private readonly podsOf = (set: ReplicaSet): Pod[] =>
    this.world.pods.filter((pod) => controllerOf(pod)?.uid === set.metadata.uid);

  private reconcile(): Reconciliation {
    const observed = { deployment: this.deployment, replicaSets: [...this.sets.values()], podsOf: this.podsOf };
    const { actions, status, requeueAfterMs } = decideDeployment(observed, this.world.now);
    return {
      writes: [...actions.map((one) => () => this.apply(one)), () => (this.deployment.status = status)],
      requeueAfterMs,
    };
  }

  private apply(action: DeploymentAction): void {
    if (action.type === "annotate") Object.assign(this.deployment.metadata.annotations!, action.annotations);
    else if (action.type === "rollback") {
      expect(this.settings.rollsBack).toBe(true);
      expect(imageOf(action.target.spec.template)).not.toBe(BROKEN);
      this.deployment = rolledBack(this.deployment, action.target);
    } else {
      const { metadata } = action.replicaSet;
      const stored = {
        creationTimestamp: formatTime(this.world.now),
        ...metadata,
        uid: metadata.name,
        generation: (metadata.generation ?? 0) + 1,
      };
      this.sets.set(metadata.name, { ...action.replicaSet, metadata: stored });
      const total = [...this.sets.values()].reduce((sum, set) => sum + set.spec.replicas!, 0);
      if (!this.settings.isRough) expect(total, "maxSurge").toBeLessThanOrEqual(this.bounds().most);
    }
  }

  private reconcileSet(name: string): Reconciliation {
    const { world } = this;
    const replicaSet = this.sets.get(name)!;
    const observed = { replicaSet, pods: world.pods, related: world.pods, isLost: () => false };
    const { actions, status, requeueAfterMs } = decideReplicaSet(observed, world.now);
    const writes = actions.flatMap((one) =>
      one.type === "create"
        ? Array.from({ length: one.count }, () => () => this.createPod(replicaSet))
        : () => this.deletePod(one.pod),
    );
    return { writes: [...writes, () => (replicaSet.status = status)], requeueAfterMs };
  }

  private createPod(set: ReplicaSet): void {
    this.world.create(set, set.spec.template);
    expect(this.podsOf(set).filter(isActive).length).toBeLessThanOrEqual(set.spec.replicas!);
    const images = new Set(this.world.pods.filter((pod) => !isPodTerminal(pod)).map(imageOf));
    if (this.settings.type === "Recreate") expect(images.size, "Recreate never runs two versions").toBe(1);
  }

  private deletePod(pod: Pod): void {
    const { type, isRough, minReadySeconds } = this.settings;
    this.world.delete(pod);
    if (isRough || type === "Recreate") return;
    expect(this.world.available(minReadySeconds).length, "maxUnavailable").toBeGreaterThanOrEqual(this.bounds().least);
  }

  private bounds(): { least: number; most: number } {
    const replicas = this.deployment.spec.replicas!;
    const surge = Math.ceil(amountOf(this.settings.maxSurge, replicas));
    const unavailable = Math.floor(amountOf(this.settings.maxUnavailable, replicas));
    return { least: replicas - (surge + unavailable === 0 ? 1 : unavailable), most: replicas + surge };
  }
}

it("a Deployment and its ReplicaSets keep the strategy's limits, and converge or roll back", async () => {
  await checkHistories(settings, (world, chosen) => new DeploymentModel(world, chosen));
});
