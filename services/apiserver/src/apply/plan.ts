import {
  APISERVICES,
  type APIService,
  HTTP_STATUS,
  type KubeObject,
  type Resource,
  apiVersionOf,
  builtInKindOf,
  inWriteOrder,
  isPrerequisite,
  servedForm,
} from "@trireme/api";
import { TriremeError, errorFrom, ignoring } from "@trireme/base";
import { APPLY_MANAGER } from "@trireme/contracts";
import type { RequestPipeline } from "../pipeline/pipeline.ts";
import { deepEqual } from "../registry/equality.ts";
import { type Caller, type NamedTarget, versionsOf } from "../request/request.ts";
import type { Catalog } from "../storage/catalog.ts";
import { keyOfObject } from "../storage/keys.ts";
import { contentOf } from "./diff.ts";

/** Validation ends after this many invalid objects. */
const MAX_ERRORS = 100;

/** The call that applies a manifest. */
export interface ManifestCall {
  readonly caller: Caller;
  /** Reserves memory until the call has ended. Throws TooManyRequests. */
  buffer(bytes: number): void;
  throwIfCancelled(): void;
}

export interface ManifestOptions {
  /** The namespace of objects that have none. Default: "default". */
  readonly namespace?: string | undefined;
  /** Default: "trireme". */
  readonly fieldManager?: string | ((object: KubeObject) => string) | undefined;
  readonly force?: boolean | undefined;
}

/** The planned or written change of one object. */
export interface ObjectChange {
  /** The position in the manifest, from 0. */
  readonly index: number;
  readonly target: NamedTarget;
  readonly result: "created" | "configured" | "unchanged";
  /** In the version of the manifest. Both states are undefined for an existing object that the caller may not get. */
  readonly before: KubeObject | undefined;
  readonly after: KubeObject | undefined;
  readonly warnings: readonly string[];
}

export interface ManifestPlan {
  /** In the order of the manifest. */
  readonly changes: readonly ObjectChange[];
  /** Applies all or some objects, and returns the actual changes in the same order. Throws {@link ManifestError}. */
  write(isWritten?: (object: KubeObject) => boolean): Promise<ObjectChange[]>;
}

export interface ObjectError {
  readonly index: number;
  readonly object: KubeObject;
  /** Undefined if the kind is unknown. */
  readonly target: NamedTarget | undefined;
  readonly error: TriremeError;
}

/** A failed apply. It has the code and the details of the first error. */
export class ManifestError extends TriremeError {
  /** In the order of the manifest. */
  readonly errors: readonly ObjectError[];
  /** In the order of the writes. */
  readonly written: readonly ObjectChange[];

  constructor(errors: readonly ObjectError[], written: readonly ObjectChange[], outcome: string) {
    const { index, object, error } = errors[0]!;
    const subject = `${object.kind} "${object.metadata.name}" (${object.apiVersion}, object ${index + 1})`;
    super(error.code, `${outcome}: ${subject}: ${error.message}`, { details: error.details, cause: error });
    this.errors = errors;
    this.written = written;
  }
}

/**
 * Validates the objects of `readManifest` by applying them to a private copy of the cluster, with the caller's present
 * rights. Writes nothing. Throws {@link ManifestError}, or MethodNotAllowed for an object of an aggregated API.
 */
export async function planManifest(
  pipeline: RequestPipeline,
  call: ManifestCall,
  objects: readonly KubeObject[],
  options: ManifestOptions,
): Promise<ManifestPlan> {
  await pipeline.catalog.newest();
  await rejectAggregated(pipeline, objects);
  const applier = new Applier(pipeline, call, options);
  const ordered = inWriteOrder(objects);
  const changes = await applier.validate(ordered);
  return {
    changes: changes.toSorted(byIndex),
    async write(isWritten = () => true) {
      const written = await applier.write(ordered.filter(([, object]) => isWritten(object)));
      return written.toSorted(byIndex);
    },
  };
}

const byIndex = (a: { readonly index: number }, b: { readonly index: number }): number => a.index - b.index;

async function rejectAggregated(pipeline: RequestPipeline, objects: readonly KubeObject[]): Promise<void> {
  for (const apiVersion of new Set(objects.flatMap((one) => (builtInKindOf(one) ? [] : one.apiVersion!)))) {
    const target = { resource: APISERVICES as Resource, name: apiVersion.split("/").toReversed().join(".") };
    const found = await ignoring("NotFound", pipeline.operations.get(target, "0"));
    if ((found?.object as APIService | undefined)?.spec.service === undefined) continue;
    const fix = "apply its objects with kubectl or `tri apply`";
    throw new TriremeError("MethodNotAllowed", `${apiVersion} is an aggregated API`, { fix });
  }
}

type Entry = [index: number, object: KubeObject];

const hasContents = (object: KubeObject): boolean =>
  ["Namespace", "CustomResourceDefinition"].includes(builtInKindOf(object));

class Applier {
  private readonly pipeline: RequestPipeline;
  private readonly call: ManifestCall;
  private readonly options: ManifestOptions;

  constructor(pipeline: RequestPipeline, call: ManifestCall, options: ManifestOptions) {
    this.pipeline = pipeline;
    this.call = call;
    this.options = options;
  }

  async validate(entries: readonly Entry[]): Promise<ObjectChange[]> {
    const sandbox = this.pipeline.sandbox();
    const changes: ObjectChange[] = [];
    const errors: ObjectError[] = [];
    const seen = new Map<string, Entry>();
    for (const [index, object] of entries) {
      // The contents of a rejected namespace or definition would only repeat its error.
      if (errors.length > 0 && hasContents(errors[0]!.object) && !hasContents(object)) break;
      const target = this.targetOf(sandbox.catalog, object);
      try {
        if (target !== undefined) checkRepetition(seen, target, [index, object]);
        const { change, bytes } = await this.apply(sandbox, [index, object], target);
        this.call.buffer(bytes);
        changes.push(change);
      } catch (thrown) {
        const error = errorFrom(thrown);
        errors.push({ index, object, target, error });
        const isRejection = HTTP_STATUS[error.code] < HTTP_STATUS.TooManyRequests;
        if (!isRejection || errors.length === MAX_ERRORS) break;
      }
    }
    if (errors.length === 0) return changes;
    const count = errors.length === 1 ? "" : `, ${errors.length} objects failed`;
    throw new ManifestError(errors.toSorted(byIndex), [], `nothing was applied${count}`);
  }

  async write(entries: readonly Entry[]): Promise<ObjectChange[]> {
    const { pipeline } = this;
    const written: ObjectChange[] = [];
    let needed = 0;
    for (const [index, object] of entries) {
      try {
        // The catalog and admission read the prerequisites from the cache.
        if (needed > 0) await pipeline.reads.notOlderThan(needed);
        const { change, revision } = await this.apply(
          pipeline,
          [index, object],
          this.targetOf(pipeline.catalog, object),
        );
        written.push(change);
        needed = isPrerequisite(object) ? revision : 0;
      } catch (thrown) {
        const failed = { index, object, target: this.targetOf(pipeline.catalog, object), error: errorFrom(thrown) };
        throw new ManifestError([failed], written, `${written.length} of ${entries.length} objects were applied`);
      }
    }
    return written;
  }

  private targetOf(catalog: Catalog, { apiVersion, kind, metadata }: KubeObject): NamedTarget | undefined {
    const resource = catalog.current.resourceForKind(apiVersion!, kind!);
    const namespace = resource?.namespaced ? metadata.namespace || this.options.namespace || "default" : undefined;
    return resource && { ...versionsOf(resource), namespace, name: metadata.name };
  }

  private async apply(api: Pick<RequestPipeline, "patch">, [index, body]: Entry, target: NamedTarget | undefined) {
    this.call.throwIfCancelled();
    if (target === undefined) {
      throw new TriremeError("BadRequest", `no matches for kind "${body.kind}" in version "${body.apiVersion}"`);
    }
    const { caller } = this.call;
    const { fieldManager: given, force } = this.options;
    const fieldManager = typeof given === "function" ? given(body) : given || APPLY_MANAGER;
    const mayGet = await this.pipeline.access.allows(caller.user, "get", target);
    const patch = { type: "apply", body, fieldManager, force: force === true } as const;
    const { object, previous, stored, warnings } = await api.patch(caller, target, patch);
    const old = previous?.object;
    const version = target.served ?? target.resource;
    const { webhook } = version.custom ?? {};
    if (old && webhook) await this.pipeline.catalog.conversions.prepare(webhook, [old], apiVersionOf(version));
    const before = old && servedForm(version, old);
    const after = servedForm(version, object);
    const result = !before ? "created" : deepEqual(contentOf(before), contentOf(after)) ? "unchanged" : "configured";
    const states = mayGet || !before ? { before, after } : { before: undefined, after: undefined };
    const change: ObjectChange = { index, target, result, ...states, warnings };
    return { change, revision: stored?.revision ?? 0, bytes: Math.max(previous?.size ?? 0, stored?.size ?? 0) };
  }
}

/** Throws if an object has occurred with other content: the later one would silently remove fields of the earlier. */
function checkRepetition(seen: Map<string, Entry>, target: NamedTarget, [index, object]: Entry): void {
  const { resource, namespace, name } = target;
  const placed = { ...object, metadata: { ...object.metadata, namespace: namespace ?? "" } };
  const key = keyOfObject(resource, namespace, name);
  const earlier = seen.get(key);
  if (earlier === undefined) seen.set(key, [index, placed]);
  else if (!deepEqual(earlier[1], placed)) {
    const message = `the manifest has this object twice, with different content (see object ${earlier[0] + 1})`;
    throw new TriremeError("BadRequest", message, { fix: "merge the two, or remove one" });
  }
}
