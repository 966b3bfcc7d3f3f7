import type { KubeObject } from "@trireme/api";
import { TriremeError, errorFrom, hasCode, reasonOf } from "@trireme/base";
import { UNDO_MANAGER } from "@trireme/contracts";
import { differences, fieldAt, overlaps, withField, withFieldsOf } from "./fields.ts";
import { collectionPath, objectPath, read } from "./requests.ts";
import { dependsOn, isDefaultAccount } from "./restore.ts";
import { builtInKind, describeObject, desiredState, driftOf, isRestored, withoutAddresses } from "./state.ts";
import type { Send, UndoPlan, UndoStep } from "./types.ts";

const AS_UNDO = `?fieldManager=${UNDO_MANAGER}`;
const OWNERS = ["metadata", "ownerReferences"];
/** Attempts of a write that races with a status update, or that needs a new definition or namespace to be ready. */
const MAX_ATTEMPTS = 50;
const RETRY_MS = 200;
const LISTED_FAILURES = 10;

/**
 * Runs the steps of a plan, with preconditions. A step fails with Conflict if its object has changed since the plan.
 * The steps that do not depend on a rejected one still run, and the error at the end lists the failures. A new plan
 * then has the remaining steps. Returns sentences on losses that the plan could not foresee.
 *
 * `onStep` is called after each step. Without `sleep`, retries are not delayed.
 */
export async function runUndo(
  send: Send,
  plan: UndoPlan,
  onStep?: (step: UndoStep, response: unknown) => void,
  sleep: (ms: number) => Promise<unknown> = async () => undefined,
): Promise<readonly string[]> {
  if (plan.conflicts.length > 0) throw new TriremeError("Conflict", plan.conflicts.join(" "));
  const run = new UndoRun(send, sleep, plan);
  const failures: Failure[] = [];
  const missing: UndoStep[] = [];
  for (const step of plan.steps) {
    if (missing.some((other) => dependsOn(step, other)) || failures.some((one) => isUnserved(step, one))) {
      missing.push(step);
      continue;
    }
    try {
      const response = await (step.verb === "create" ? run.create(step) : run.modify(step));
      onStep?.(step, response);
    } catch (thrown) {
      const error = errorFrom(thrown);
      // These errors are not specific to the object.
      const isGeneral = error.retryable || ["Unauthorized", "Cancelled", "Unknown"].includes(error.code);
      if (isGeneral || plan.steps.length === 1) throw thrown;
      failures.push({ step, error });
      missing.push(step);
    }
  }
  await run.addLateOwners();
  if (failures.length > 0) throw incomplete(failures, missing.length - failures.length, run.losses);
  return run.losses;
}

interface Failure {
  readonly step: UndoStep;
  readonly error: TriremeError;
}

/** Whether a failure shows that the step's custom resource has no definition. Each attempt would wait for one. */
function isUnserved({ object }: UndoStep, { step, error }: Failure): boolean {
  const isSameCollection = collectionPath(object) === collectionPath(step.object);
  return error.code === "NotFound" && builtInKind(object) === "" && isSameCollection;
}

function incomplete(failures: readonly Failure[], skipped: number, losses: readonly string[]): TriremeError {
  const sentences = failures
    .slice(0, LISTED_FAILURES)
    .map(({ step, error }) => `Failed to ${step.verb} ${describeObject(step.object)}: ${error.message}.`);
  if (failures.length > LISTED_FAILURES) sentences.push(`Further failures: ${failures.length - LISTED_FAILURES}.`);
  if (skipped > 0) sentences.push(`Dependent objects that were skipped: ${skipped}.`);
  const { error } = failures[0]!;
  return new TriremeError(error.code, [...sentences, ...losses].join(" "), { cause: error.cause });
}

class UndoRun {
  readonly losses: string[] = [];
  private readonly send: Send;
  private readonly sleep: (ms: number) => Promise<unknown>;
  /** The new uid of each object to create, by its old one. Undefined until it is created. */
  private readonly uids: Map<string, string | undefined>;
  /** Objects that were created before one of their owners. */
  private readonly early: UndoStep[] = [];

  constructor(send: Send, sleep: (ms: number) => Promise<unknown>, { steps }: UndoPlan) {
    this.send = send;
    this.sleep = sleep;
    this.uids = new Map(steps.filter(({ verb }) => verb === "create").map(({ object }) => [object.uid, undefined]));
  }

  async create(step: UndoStep): Promise<KubeObject> {
    const { object } = step;
    const owners = this.ownersOf(step);
    const desired = withField(step.desired!, OWNERS, owners);
    const post = (body: KubeObject): Promise<unknown> =>
      this.send("POST", collectionPath(object) + AS_UNDO, withManagers(withStatus(body, step), step));
    let created: KubeObject;
    try {
      // A definition is served, and a namespace has its default ServiceAccount, a moment after its creation.
      const isNotReady = (thrown: unknown): boolean =>
        hasCode(thrown, "NotFound") || reasonOf(thrown) === "NoServiceAccount";
      created = await this.retry(isNotReady, () => this.withFreeAddresses(step, desired, post));
    } catch (thrown) {
      const live = hasCode(thrown, "AlreadyExists") ? await read(this.send, objectPath(object)) : undefined;
      if (live === undefined) throw thrown;
      created = live;
      await this.acceptExisting({ ...step, desired }, live);
    }
    this.uids.set(object.uid, created.metadata.uid);
    if (owners?.length !== step.desired!.metadata.ownerReferences?.length) this.early.push(step);
    return created;
  }

  /** Handles an object that was created after the plan. Only the cluster or a restored owner may have done that. */
  private async acceptExisting(step: UndoStep, live: KubeObject): Promise<void> {
    const { uid = "", ownerReferences = [], deletionTimestamp } = live.metadata;
    if (deletionTimestamp !== undefined) throw changedSincePlan(step);
    if (isRestored(step.desired!, live)) return;
    if (isDefaultAccount(live)) {
      await this.modify({ ...step, verb: "update", object: { ...step.object, uid }, current: desiredState(live) });
      return;
    }
    const restored = new Set(this.uids.values());
    if (!ownerReferences.some((owner) => restored.has(owner.uid))) throw changedSincePlan(step);
    this.losses.push(`${describeObject(step.object)} was created again by its owner, and stays as it is.`);
  }

  /** Updates or deletes. The plan has no resourceVersion, because a status update must not fail the undo. */
  async modify(step: UndoStep): Promise<unknown> {
    const path = objectPath(step.object);
    return this.retryConflicts(async () => {
      const live = await read(this.send, path);
      const { uid, resourceVersion, deletionTimestamp } = live?.metadata ?? {};
      if (live === undefined || uid !== step.object.uid || deletionTimestamp !== undefined) {
        throw changedSincePlan(step);
      }
      if (driftOf(step.current!, live).length > 0) throw changedSincePlan(step);
      if (step.desired === undefined) {
        return this.send("DELETE", path, { preconditions: { uid, resourceVersion }, propagationPolicy: "Background" });
      }
      const paths = differences(step.current, step.desired);
      const moved = differences(step.current, desiredState(live));
      if (moved.some((one) => paths.some((other) => overlaps(one, other)))) throw changedSincePlan(step);
      const next = withStatus(withFieldsOf(live, step.desired, paths), step);
      return this.withFreeAddresses(step, next, (body) => this.send("PUT", path + AS_UNDO, withManagers(body, step)));
    });
  }

  async addLateOwners(): Promise<void> {
    for (const step of this.early) {
      const path = objectPath(step.object);
      await this.retryConflicts(async () => {
        const live = await read(this.send, path);
        if (live === undefined || live.metadata.uid !== this.uids.get(step.object.uid)) throw changedSincePlan(step);
        await this.send("PUT", path + AS_UNDO, withField(live, OWNERS, this.ownersOf(step)));
      });
    }
  }

  /** Leaves out owners that do not exist yet: the garbage collector would delete the object. */
  private ownersOf({ desired }: UndoStep): KubeObject["metadata"]["ownerReferences"] {
    return desired?.metadata.ownerReferences?.flatMap((owner) => {
      const uid = this.uids.has(owner.uid) ? this.uids.get(owner.uid) : owner.uid;
      return uid === undefined ? [] : [{ ...owner, uid }];
    });
  }

  /** Writes an object. A Service whose cluster IP or node ports have been taken receives new ones. */
  private async withFreeAddresses(
    step: UndoStep,
    body: KubeObject,
    write: (body: KubeObject) => Promise<unknown>,
  ): Promise<KubeObject> {
    try {
      return (await write(body)) as KubeObject;
    } catch (thrown) {
      const { message } = errorFrom(thrown);
      if (builtInKind(body) !== "Service" || !message.includes("already allocated")) throw thrown;
      const which = message.includes("clusterIP") ? "clusterIP" : "nodePort";
      const next = withoutAddresses(body, which);
      if (differences(body, next).length === 0) throw thrown;
      const written = await this.withFreeAddresses(step, next, write);
      this.losses.push(`${describeObject(step.object)} has a new ${which}, because another Service has the old one.`);
      return written;
    }
  }

  private retryConflicts<T>(work: () => Promise<T>): Promise<T> {
    return this.retry((thrown) => hasCode(thrown, "Conflict") && !(thrown instanceof ChangedSincePlan), work);
  }

  private async retry<T>(isTransient: (thrown: unknown) => boolean, work: () => Promise<T>): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await work();
      } catch (thrown) {
        if (attempt === MAX_ATTEMPTS || !isTransient(thrown)) throw thrown;
      }
      await this.sleep(RETRY_MS);
    }
  }
}

/** A conflict that a retry does not resolve. */
class ChangedSincePlan extends TriremeError {}

function changedSincePlan({ object }: UndoStep): TriremeError {
  return new ChangedSincePlan("Conflict", `${describeObject(object)} has changed since the undo was planned`);
}

/** Reverts the status of a custom resource, unless it has been written since the change. */
function withStatus(object: KubeObject, { status }: UndoStep): KubeObject {
  if (status === undefined || differences(fieldAt(object, ["status"]), status.current).length > 0) return object;
  return withField(object, ["status"], status.desired);
}

/** Restores the field managers, so that a later apply conflicts and prunes as if the change had not happened. */
function withManagers(object: KubeObject, { managedFields }: UndoStep): KubeObject {
  if (managedFields === undefined) return object;
  const entries = [
    ...managedFields.filter(({ subresource }) => subresource !== "status"),
    ...(object.metadata.managedFields ?? []).filter(({ subresource }) => subresource === "status"),
  ];
  return withField(object, ["metadata", "managedFields"], entries);
}
