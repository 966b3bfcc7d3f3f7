import { type KubeObject, type Pod, conflict, invalidObject, notFound } from "@trireme/api";
import {
  applyDefaults,
  validateCreate,
  validateStatus,
  validateUpdate,
  validationSteps,
  withEmptyFields,
  withoutOmittedFields,
} from "@trireme/api-machinery";
import { type Clock, TriremeError, cloneJson, hasCode } from "@trireme/base";
import type {
  Caller,
  Deleted,
  DeletionOptions,
  NamedTarget,
  PatchOptions,
  Target,
  WriteOptions,
  Written,
} from "../request/request.ts";
import type { StoredObject } from "../request/stored-object.ts";
import type { Conversions } from "../storage/conversions.ts";
import { type Admission, ClusterReads } from "./admission.ts";
import type { AllocationRanges } from "./allocation/allocation.ts";
import { CreateQueue } from "./create-queue.ts";
import { decideDeletion, deletionWarnings, isReadyToRemove } from "./deletion.ts";
import { sameObject } from "./equality.ts";
import { permitEviction } from "./eviction.ts";
import { applyTo, mustNameManager, tracked } from "./field-managers.ts";
import { strategyFor } from "./kinds/strategies.ts";
import { generateName } from "./metadata.ts";
import {
  type Change,
  type Effects,
  type Location,
  type ObjectStore,
  type Observed,
  mustNotExist,
} from "./object-store.ts";
import { patched } from "./patching.ts";
import { prepareForCreate, stampUpdate, withEffects } from "./preparation.ts";
import {
  NAME_REQUIRED,
  VERSION_REQUIRED,
  type WriteContext,
  contextOf,
  guardOf,
  locate,
  mustBeValid,
  readBody,
  readPatched,
  readStored,
  requestOf,
} from "./write-context.ts";

/** Maximum attempts to generate an unused name. With 14 million suffixes, collisions are rare. */
const GENERATED_NAME_TRIES = 8;

export interface RegistryParts {
  readonly objects: ObjectStore;
  readonly ranges: AllocationRanges;
  readonly clock: Clock;
  readonly admission: Admission;
  readonly conversions: Conversions;
  /** Returns the PEM-encoded cluster CA certificate, which is published in every namespace. */
  readonly rootCa: () => string | undefined;
}

/** Create, update, patch and delete for objects of every kind. The caller must have authorized the request. */
export class Registry {
  private readonly parts: RegistryParts;
  private readonly objects: ObjectStore;
  private readonly admission: Admission;
  private readonly creates: CreateQueue;

  constructor(parts: RegistryParts) {
    this.parts = parts;
    this.objects = parts.objects;
    this.admission = parts.admission;
    this.creates = new CreateQueue(parts.objects);
  }

  async create(caller: Caller, target: Target, body: unknown, options: WriteOptions): Promise<Written> {
    const unnamed = contextOf(this.parts, caller, locate(target, ""), options);
    const { object: incoming, warnings } = await readBody(unnamed, target, body, options);
    const { resource, served } = target;
    mustBeValid(resource, incoming, served?.conversion?.validateNew?.(incoming) ?? []);
    const prefix = incoming.metadata.generateName ?? "";
    const isGenerated = incoming.metadata.name === "" && prefix !== "";
    for (let left = GENERATED_NAME_TRIES; ; left--) {
      const name = isGenerated ? generateName(prefix) : incoming.metadata.name;
      const named = { ...incoming, metadata: { ...incoming.metadata, name } };
      try {
        const created = await this.createNamed(caller, target, named, options);
        return { ...created, created: true, warnings: [...warnings, ...created.warnings] };
      } catch (thrown) {
        if (!isGenerated || left <= 1 || !hasCode(thrown, "AlreadyExists")) throw thrown;
      }
    }
  }

  private async createNamed(
    caller: Caller,
    target: Target,
    named: KubeObject,
    options: WriteOptions,
  ): Promise<Omit<Written, "created">> {
    const at = locate(target, named.metadata.name);
    if (at.name === "") throw invalidObject(target.resource, "", [NAME_REQUIRED]);
    const write = contextOf(this.parts, caller, at, options);
    const known = await this.readForAdmission(write, named, undefined);
    const object = await this.newObject(write, named, known, options);
    await write.slice.pause();
    const guard = { ...guardOf(write), observed: known };
    const decide = async (current: StoredObject | undefined, observed: Observed): Promise<Change> => {
      // Run admission first, so that a rejected caller cannot find out whether the object exists.
      const insertion = await this.insertion(write, object, observed);
      mustNotExist(at, current);
      return insertion;
    };
    const outcome = await this.creates.run(write, () => this.objects.write(at, guard, decide));
    return { object: outcome.after!.object, stored: outcome.after, warnings: write.admissionWarnings };
  }

  async update(caller: Caller, target: NamedTarget, body: unknown, options: WriteOptions): Promise<Written> {
    const { resource, subresource } = target;
    const at = locate(target, target.name);
    const write = contextOf(this.parts, caller, at, options, subresource);
    const { object, warnings } = await readBody(write, target, body, options);
    const incoming = applyDefaults(resource, object);
    await write.slice.pause();
    const result = await this.change(write, (current, observed) => {
      if (current === undefined) throw notFound(resource, at.name);
      // As in Kubernetes, custom resources have no unconditional updates.
      if (resource.custom !== undefined && !object.metadata.resourceVersion)
        throw invalidObject(resource, at.name, [VERSION_REQUIRED]);
      return this.replacement(write, incoming, current, observed, options);
    });
    return { ...result, created: false, warnings: [...warnings, ...write.admissionWarnings] };
  }

  /** Patches an object. Before an apply creates a missing object, it calls `mayCreate`, which throws if forbidden. */
  async patch(
    caller: Caller,
    target: NamedTarget,
    options: PatchOptions,
    mayCreate: () => void = () => {},
  ): Promise<Written> {
    if (options.type === "apply") return this.apply(caller, target, options, mayCreate);
    const { resource, served = resource, subresource } = target;
    const { type, body } = options;
    if (type === "strategic" && resource.custom !== undefined) throw noStrategicPatch();
    const at = locate(target, target.name);
    let warnings: readonly string[] = [];
    const write = contextOf(this.parts, caller, at, options, subresource);
    const result = await this.change(write, async (current, observed) => {
      if (current === undefined) throw notFound(resource, at.name);
      const live = await readStored(write, served, current.object);
      const raw = patched(served.schema, live, type, body);
      await write.slice.pause();
      const decoded = await readPatched(write, target, raw, options);
      warnings = decoded.warnings;
      const incoming = applyDefaults(resource, decoded.object);
      await write.slice.pause();
      return this.replacement(write, incoming, current, observed, options);
    });
    return { ...result, created: false, warnings: [...warnings, ...write.admissionWarnings] };
  }

  private async apply(
    caller: Caller,
    target: NamedTarget,
    options: PatchOptions,
    mayCreate: () => void,
  ): Promise<Written> {
    const { resource, subresource } = target;
    mustNameManager(options);
    const at = locate(target, target.name);
    // Convert to the storage version first, since field ownership is tracked in that version.
    const { fieldValidation = "Strict" } = options;
    const mode = fieldValidation === "Strict" ? "Apply" : fieldValidation;
    const write = contextOf(this.parts, caller, at, options, subresource);
    const { object: applied, warnings } = await readBody(write, target, options.body, { ...options, mode });
    if (applied.metadata.managedFields !== undefined) {
      throw new TriremeError("BadRequest", "metadata.managedFields must be nil");
    }
    const known = await this.readForAdmission(write, applied, this.objects.cached(at)?.object);
    let created = false;
    const decide = async (current: StoredObject | undefined, observed: Observed): Promise<Decision> => {
      const live = current && (await readStored(write, resource, current.object));
      const merged = await applyTo(write, target, options, live, applied);
      await write.slice.pause();
      created = current === undefined;
      if (current !== undefined) {
        const incoming = applyDefaults(resource, cloneJson(merged));
        return this.replacement(write, incoming, current, observed, undefined);
      }
      if (subresource !== undefined) throw notFound(resource, at.name);
      mayCreate();
      if (applied.metadata.resourceVersion !== undefined)
        throw conflict(resource, at.name, "the object does not exist");
      return this.insertion(write, await this.newObject(write, merged, observed, undefined), observed);
    };
    const run = (): Promise<Result> => this.change(write, decide, known);
    const result = await (this.objects.cached(at) === undefined ? this.creates.run(write, run) : run());
    return { ...result, created, warnings: [...warnings, ...write.admissionWarnings] };
  }

  delete(caller: Caller, target: NamedTarget, options: DeletionOptions): Promise<Deleted> {
    return this.end(caller, target, options, (next) => ({ next, preconditions: [], also: [] }));
  }

  /** Runs admission for a CONNECT request (exec, attach, port-forward or proxy). Throws if it is rejected. */
  async connect(caller: Caller, target: NamedTarget, options: object): Promise<void> {
    const { resource, namespace, name, subresource } = target;
    const kind = resource.subresources.find((one) => one.name === subresource)?.kind;
    const object = { ...options, apiVersion: "v1", kind, metadata: { name, namespace } } as KubeObject;
    await this.review(caller, target, "CONNECT", object);
  }

  /** Runs admission for a subresource that stores no object. Returns warnings, or throws if the request is rejected. */
  async review(
    caller: Caller,
    target: NamedTarget,
    operation: "CONNECT" | "CREATE",
    object: KubeObject,
    isDryRun = false,
  ): Promise<readonly string[]> {
    const { resource, name, subresource = "" } = target;
    const { calls, dryRun } = contextOf(this.parts, caller, locate(target, name), { dryRun: isDryRun });
    const cluster = new ClusterReads(this.objects, new Map());
    const request = { resource, subresource, user: caller.user, operation, object, cluster, calls, dryRun };
    return this.admission.validateSubresource(request);
  }

  /** Deletes a pod if the disruption budgets of its namespace allow it. */
  evict(
    caller: Caller,
    target: NamedTarget,
    options: DeletionOptions,
    budgets: readonly StoredObject[],
  ): Promise<Deleted> {
    return this.end(caller, target, options, (object, observed) =>
      permitEviction(object as Pod, budgets, observed, this.parts.clock.now()),
    );
  }

  /** Deletes or evicts an object. `permit` returns the object and additional transaction operations, or throws. */
  private async end(
    caller: Caller,
    target: NamedTarget,
    options: DeletionOptions,
    permit: (current: KubeObject, observed: Observed) => Effects<KubeObject>,
  ): Promise<Deleted> {
    const at = locate(target, target.name);
    const { resource } = at;
    const write = contextOf(this.parts, caller, at, options);
    const { calls, dryRun } = write;
    const admitted = { resource, user: caller.user, calls, dryRun, isEviction: target.subresource === "eviction" };
    let warnings: readonly string[] = [];
    let gone = false;
    const outcome = await this.objects.write(at, { ...guardOf(write), kind: "delete" }, async (current, observed) => {
      if (current === undefined) throw notFound(resource, at.name);
      const cluster = new ClusterReads(this.objects, observed);
      warnings = await this.admission.validateDeletion({ ...admitted, object: current.object, cluster });
      const { next, preconditions, also } = permit(current.object, observed);
      const deletion = decideDeletion(resource, next, options, this.parts.clock.now());
      gone = deletion.kind === "remove";
      if (deletion.kind === "nothing") return "unchanged";
      if (deletion.kind === "mark") return { next: deletion.next, preconditions, also };
      const effects = this.effects(caller, at, undefined, current.object, observed);
      return {
        ...effects,
        preconditions: [...effects.preconditions, ...preconditions],
        also: [...effects.also, ...also],
      };
    });
    return {
      object: (outcome.after ?? outcome.before)!.object,
      gone,
      warnings: [...warnings, ...deletionWarnings(resource, options)],
    };
  }

  /** Writes and returns the object, or its last state if the write removed it. */
  private async change(
    write: WriteContext,
    decide: (current: StoredObject | undefined, observed: Observed) => Promise<Decision>,
    known: Observed = new Map(),
  ): Promise<Result> {
    const { caller, at, slice } = write;
    let last: KubeObject | undefined;
    const guard = { ...guardOf(write), observed: known };
    const outcome = await this.objects.write(at, guard, async (current, observed) => {
      slice.restart();
      if (current !== undefined) this.admission.checkAccess(caller.user, at.resource, current.object);
      const change = await decide(current, observed);
      last = typeof change === "object" && "last" in change ? change.last : undefined;
      return change;
    });
    const { before, after } = outcome;
    return { object: after?.object ?? last ?? before!.object, stored: after, previous: before };
  }

  private readForAdmission(write: WriteContext, object: KubeObject, old: KubeObject | undefined): Promise<Observed> {
    const cluster = new ClusterReads(this.objects, new Map());
    return this.objects.observeMissing(this.admission.reads(requestOf(write, object, old, cluster)));
  }

  /** Returns a new object as it will be stored. Omit `options` if managedFields is already up to date. */
  private async newObject(
    write: WriteContext,
    named: KubeObject,
    observed: Observed,
    options: WriteOptions | undefined,
  ): Promise<KubeObject> {
    const { resource } = write.at;
    write.slice.restart();
    const sent = applyDefaults(resource, cloneJson(named));
    await write.slice.pause();
    const cluster = new ClusterReads(this.objects, observed);
    const admitted = await this.admission.mutate(
      requestOf(write, withoutOmittedFields(resource, sent), undefined, cluster),
    );
    // Must run after admission, which may set the resource requests that determine a pod's QoS class.
    const object = prepareForCreate(resource, admitted, write.nowMs, write.newUid);
    await this.validate(write, object, undefined);
    const next = withEmptyFields(resource, object);
    if (options === undefined) return next;
    return tracked(write, options, undefined, strategyFor(resource).ownedByCreator?.(sent) ?? sent, next);
  }

  private async validate(
    { at: { resource }, slice, subresource }: WriteContext,
    object: KubeObject,
    old: KubeObject | undefined,
  ): Promise<void> {
    for (const _ of validationSteps(resource, object)) await slice.pause();
    const isNew = old === undefined || strategyFor(resource).isReplacement?.(object, old);
    const errors = isNew ? validateCreate(resource, object) : validateUpdate(resource, object, old, subresource);
    // Yield even if validation failed: a rejected write is retried on fresh state, so validation runs again.
    await slice.pause();
    mustBeValid(resource, object, errors);
  }

  private async insertion(write: WriteContext, object: KubeObject, observed: Observed): Promise<Effects> {
    const effects = this.effects(write.caller, write.at, object, undefined, observed);
    const admitted = await this.validated(write, effects, undefined, observed);
    // As in Kubernetes, a denial by admission takes precedence.
    if (object.metadata.resourceVersion === undefined) return admitted;
    throw new TriremeError("BadRequest", "resourceVersion should not be set on objects to be created");
  }

  /** Runs validating admission, and adds the plugins' preconditions and object updates to the transaction. */
  private async validated(
    write: WriteContext,
    effects: Effects,
    old: KubeObject | undefined,
    observed: Observed,
  ): Promise<Effects> {
    const { next, preconditions, also } = effects;
    const cluster = new ClusterReads(this.objects, observed);
    write.admissionWarnings = await this.admission.validate(requestOf(write, next!, old, cluster));
    return {
      next,
      preconditions: [...preconditions, ...cluster.compares(preconditions)],
      also: [...also, ...cluster.operations()],
    };
  }

  /** Computes the update from `current` to `incoming`. Omit `options` if managedFields is already up to date. */
  private async replacement(
    write: WriteContext,
    incoming: KubeObject,
    current: StoredObject,
    observed: Observed,
    options: WriteOptions | undefined,
  ): Promise<Decision> {
    const { caller, at, subresource, slice } = write;
    const { resource } = at;
    const live = await readStored(write, resource, current.object);
    const cluster = new ClusterReads(this.objects, observed);
    const admitted = await this.admission.mutate(
      requestOf(write, withoutOmittedFields(resource, incoming, live), live, cluster),
    );
    const scoped = stampUpdate(resource, admitted, live, subresource);
    const stamped = strategyFor(resource).prepareForUpdate?.(scoped, live, write.nowMs) ?? scoped;
    await slice.pause();
    const effects = this.effects(caller, at, stamped, live, observed);
    await this.validate(write, effects.next!, live);
    if (subresource === "status") mustBeValid(resource, stamped, validateStatus(resource, stamped, live));
    const next = withEmptyFields(resource, effects.next!);
    const admittedEffects = await this.validated(write, { ...effects, next }, live, observed);
    const owned = options === undefined ? next : tracked(write, options, live, incoming, next);
    await slice.pause();
    if (sameObject(current.object, owned)) return "unchanged";
    if (isReadyToRemove(resource, owned)) {
      return { ...this.effects(caller, at, undefined, current.object, observed), last: owned };
    }
    return { ...admittedEffects, next: owned };
  }

  private effects(
    { user }: Caller,
    at: Location,
    next: KubeObject | undefined,
    current: KubeObject | undefined,
    observed: Observed,
  ): Effects {
    const { ranges, clock, rootCa } = this.parts;
    return withEffects(next, current, { at, user, ranges, observed, nowMs: clock.now(), rootCa: rootCa() });
  }
}

function noStrategicPatch(): TriremeError {
  const types = "application/json-patch+json, application/merge-patch+json, application/apply-patch+yaml";
  return new TriremeError(
    "UnsupportedMediaType",
    `the body of the request was in an unknown format - accepted media types include: ${types}`,
  );
}

type Result = Pick<Written, "object" | "stored" | "previous">;

/** A change, or the deletion of an object whose last finalizer was removed. */
type Decision = (Change & object) | "unchanged" | { readonly next: undefined; readonly last: KubeObject };
