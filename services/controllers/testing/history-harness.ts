/**
 * Property tests of `decide` functions over generated histories. For tests only.
 *
 * A history interleaves reconciliations, which may crash after any write, with disturbances, progress of single pods
 * and the passing of time. Models assert safety in their writes. The disturbances then end, and the model must reach its
 * goal and stop writing. Time now passes only by `requeueAfterMs`, so a missing requeue fails the test, too.
 */
import { type KubeObject, type Pod, type PodTemplateSpec, formatTime, isPodTerminal } from "@trireme/api";
import * as fc from "fast-check";
import { isActive, isReady } from "../src/shared/ownership.ts";

/** Histories per property. Campaigns raise it with TRIREME_RUNS. */
const RUNS = Number(process.env["TRIREME_RUNS"] ?? 100);
const MAX_STEPS = 100;
const MAX_ROUNDS = 500;
/** A controller that polls has converged once nothing has changed for this long. */
const QUIET_MS = 700_000;

/** Pods with this image never become ready. */
export const BROKEN = "broken";
export const SELECTOR = { matchLabels: { app: "x" } };

/** The type of the values that a fast-check arbitrary generates. */
export type Generated<A> = A extends fc.Arbitrary<infer T> ? T : never;

export interface Reconciliation {
  /** The API requests, in order. */
  readonly writes: readonly (() => unknown)[];
  readonly requeueAfterMs?: number | undefined;
}

export interface Model {
  /** Returns the objects other than pods, by which the harness detects changes. */
  state(): unknown;
  /** Returns one function per key that runs `decide`. */
  reconcilers(): readonly (() => Reconciliation)[];
  /** Failures and changes by users. Each takes a random natural number. */
  readonly disturbances: readonly ((pick: number) => unknown)[];
  /** Advances a pod by one step. Default: {@link World.advance}. */
  advance?(pod: Pod): void;
  /** Ends lasting disturbances. */
  heal?(): void;
  checkGoal(): void;
}

/** The clock and the pods, with the API's rules for graceful deletion and finalizers. */
export class World {
  now = Date.parse("2026-11-22T10:00:00Z");
  pods: Pod[] = [];
  private created = 0;

  get active(): Pod[] {
    return this.pods.filter(isActive);
  }

  /** Returns the active pods that have been ready for `minReadySeconds`. */
  available(minReadySeconds = 0): Pod[] {
    const readyFor = ({ status }: Pod): number => this.now - Date.parse(status!.conditions![0]!.lastTransitionTime!);
    return this.active.filter((pod) => isReady(pod) && readyFor(pod) >= minReadySeconds * 1000);
  }

  create({ metadata: owner }: KubeObject, { metadata, spec }: PodTemplateSpec): Pod {
    const uid = `pod-${this.created++}`;
    const ownerReferences = [{ apiVersion: "v1", kind: "Owner", name: owner.name, uid: owner.uid!, controller: true }];
    const generated = { uid, ownerReferences, creationTimestamp: formatTime(this.now) };
    const pod = { metadata: { name: uid, ...metadata, ...generated }, spec, status: { phase: "Pending" } };
    this.pods = [...this.pods, pod];
    return pod;
  }

  delete(pod: Pod, graceSeconds = isPodTerminal(pod) ? 0 : 30): void {
    pod.metadata.deletionTimestamp ??= formatTime(this.now);
    pod.metadata.deletionGracePeriodSeconds = Math.min(graceSeconds, pod.metadata.deletionGracePeriodSeconds ?? 30);
    this.setFinalizers(pod, pod.metadata.finalizers ?? []);
  }

  setFinalizers(pod: Pod, finalizers: string[]): void {
    pod.metadata.finalizers = finalizers;
    if (finalizers.length > 0 || pod.metadata.deletionGracePeriodSeconds !== 0) return;
    this.pods = this.pods.filter((one) => one !== pod);
  }

  finish(pod: Pod, exitCode: number): void {
    const state = { terminated: { exitCode, finishedAt: formatTime(this.now) } };
    const containerStatuses = [{ name: "c", ready: false, restartCount: 0, image: "", imageID: "", state }];
    pod.status = { phase: exitCode === 0 ? "Succeeded" : "Failed", containerStatuses };
  }

  /** Acts as the node: stops a deleted pod, or makes a pod ready. */
  advance(pod: Pod): void {
    if (pod.metadata.deletionTimestamp !== undefined) {
      if (!isPodTerminal(pod)) this.finish(pod, 137);
      this.delete(pod, 0);
    } else if (isActive(pod) && !isReady(pod) && imageOf(pod) !== BROKEN) {
      pod.status = {
        phase: "Running",
        conditions: [{ type: "Ready", status: "True", lastTransitionTime: formatTime(this.now) }],
      };
    }
  }

  /** Returns a disturbance that affects one active pod. */
  onActivePod(disturb: (pod: Pod) => unknown): (pick: number) => void {
    return (pick) => withOne(this.active, pick, disturb);
  }

  /** Disturbances in which a pod becomes unready, fails or is deleted. */
  podFaults(): Model["disturbances"] {
    return [
      this.onActivePod((pod) => (pod.status = { phase: "Running" })),
      this.onActivePod((pod) => this.finish(pod, 1)),
      this.onActivePod((pod) => this.delete(pod)),
    ];
  }
}

export function withOne<T>(items: readonly T[], pick: number, use: (item: T) => unknown): void {
  if (items.length > 0) use(items[pick % items.length]!);
}

export function templateOf(image: string, labels: Record<string, string> = {}): PodTemplateSpec {
  return { metadata: { labels: { ...SELECTOR.matchLabels, ...labels } }, spec: { containers: [{ name: "c", image }] } };
}

export function imageOf({ spec }: PodTemplateSpec): string {
  return spec.containers[0]!.image!;
}

/** Picks the image of a rollout: an earlier one, a new one or a broken one. */
export function pickImage(pick: number): string {
  return ["v1", "v2", "v3", BROKEN][pick % 4]!;
}

/** A limit such as maxSurge: a positive number of pods or a percentage. */
export const limits = fc.constantFrom<number | string>(1, 2, 3, "10%", "50%", "100%");

/** Converts a limit to a number of pods, without rounding. */
export function amountOf(limit: number | string, total: number): number {
  return typeof limit === "number" ? limit : (Number.parseInt(limit, 10) * total) / 100;
}

const steps = fc.record({
  type: fc.constantFrom(
    "reconcile",
    "reconcile",
    "reconcile",
    "crash",
    "advance",
    "advance",
    "advance",
    "disturb",
    "wait",
  ),
  which: fc.noBias(fc.nat(839)),
  pick: fc.noBias(fc.nat(839)),
});

/** Checks a model with generated settings. Unless `isCold`, a history starts from the converged state. */
export async function checkHistories<S>(
  settings: fc.Arbitrary<S>,
  modelOf: (world: World, settings: S) => Model,
  { isCold = false } = {},
): Promise<void> {
  const histories = fc.noBias(fc.array(steps, { maxLength: MAX_STEPS, size: "max" }));
  const property = fc.property(settings, histories, (chosen, history) => {
    const world = new World();
    const model = modelOf(world, chosen);
    if (!isCold) converge(world, model);
    for (const { type, which, pick } of history) {
      if (type === "wait") world.now += (pick % 20) * 1000;
      else if (type === "advance") withOne(world.pods, which, (pod) => advance(world, model, pod));
      else if (type === "disturb") withOne(model.disturbances, which, (disturb) => disturb(pick));
      else {
        withOne(model.reconcilers(), which, (reconcile) => {
          const { writes } = reconcile();
          for (const write of type === "crash" ? writes.slice(0, pick % writes.length) : writes) write();
        });
      }
    }
    model.heal?.();
    converge(world, model);
  });
  await fc.assert(property, { numRuns: RUNS });
}

function advance(world: World, model: Model, pod: Pod): void {
  if (model.advance === undefined) world.advance(pod);
  else model.advance(pod);
}

function converge(world: World, model: Model): void {
  let before = "";
  let changedAt = world.now;
  for (let round = 0; round < MAX_ROUNDS; round++) {
    let delay = Infinity;
    for (const reconcile of model.reconcilers()) {
      const { writes, requeueAfterMs = Infinity } = reconcile();
      for (const write of writes) write();
      delay = Math.min(delay, requeueAfterMs);
    }
    for (const pod of world.pods) advance(world, model, pod);
    const after = JSON.stringify([model.state(), world.pods]);
    if (after !== before) {
      before = after;
      changedAt = world.now;
    } else if (world.now + delay - changedAt > QUIET_MS) return model.checkGoal();
    else world.now += delay;
  }
  throw new Error(`no convergence in ${MAX_ROUNDS} rounds`);
}
