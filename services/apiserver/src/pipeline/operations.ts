import { type Clock, TriremeError, hasCode } from "@trireme/base";
import * as api from "@trireme/api";
import type { KubeObject, Resource } from "@trireme/api";
import type { Authorizer } from "../auth/authorizer.ts";
import type { TokenAuthority } from "../auth/tokens/token-authority.ts";
import type { Bindings } from "../registry/binding.ts";
import { isDecidedElsewhere } from "../registry/external-calls.ts";
import { strategyFor } from "../registry/kinds/strategies.ts";
import type { Lists } from "../registry/lists.ts";
import { adoptPath } from "../registry/metadata.ts";
import { type ObjectStore, parseRevision } from "../registry/object-store.ts";
import { viewFor, visibleTo } from "../registry/views.ts";
import type { Registry } from "../registry/registry.ts";
import { patchScale, replaceScale, scaleOf } from "../registry/scaling.ts";
import { type Selection, selectionOf } from "../registry/selection.ts";
import { WatchSession } from "../registry/watch-session.ts";
import type {
  Caller,
  Deleted,
  DeletionOptions,
  ListOptions,
  ListResult,
  NamedTarget,
  PatchOptions,
  Target,
  WatchOptions,
  WriteOptions,
  Written,
} from "../request/request.ts";
import type { StoredObject } from "../request/stored-object.ts";
import type { User } from "../request/user.ts";
import type { LiveCatalog } from "../storage/catalog.ts";
import type { ConsistentReads } from "../storage/consistent-reads.ts";
import type { WatchCache } from "../storage/watch-cache.ts";
import type { AccessControl } from "./access-control.ts";
import { createBinding } from "./binding-requests.ts";
import { checkCertificateRequest } from "./certificate-requests.ts";
import { toDeletionOptions } from "./deletion-options.ts";
import type { PodLogs } from "../egress/pod-logs.ts";
import { type PodStreams, type StreamKind, type Tunnel, streamOptionsOf } from "../egress/pod-streams.ts";
import { answerReview } from "./reviews.ts";
import { createToken } from "./token-requests.ts";

/** Maximum number of concurrent deletions per `deletecollection` request. */
const COLLECTION_CONCURRENCY = 16;

/** How long a write waits for the cache to reach the object's resourceVersion, which may come from another server. */
const WRITE_CATCH_UP_MS = 100;

export interface OperationParts {
  readonly authorizer: Authorizer;
  readonly tokens: TokenAuthority;
  readonly cache: WatchCache;
  readonly reads: ConsistentReads;
  readonly catalog: LiveCatalog;
  readonly lists: Lists;
  readonly objects: ObjectStore;
  readonly registry: Registry;
  readonly bindings: Bindings;
  readonly logs: PodLogs;
  readonly streams: PodStreams;
  readonly clock: Clock;
}

/** Implements the API verbs for all resources. The caller must have authorized the request. */
export class ResourceOperations {
  private readonly parts: OperationParts;
  private readonly access: AccessControl;
  private readonly sessions = new Map<WatchSession, { readonly user: User; readonly resource: Resource }>();

  constructor(parts: OperationParts, access: AccessControl) {
    this.parts = parts;
    this.access = access;
  }

  async get(target: NamedTarget, resourceVersion = ""): Promise<StoredObject> {
    const { cache, reads, objects } = this.parts;
    const at = { ...target, namespace: target.resource.namespaced ? target.namespace : undefined };
    let fromCache: boolean;
    if (resourceVersion === "") fromCache = await reads.fresh();
    else {
      const revision = parseRevision(resourceVersion);
      if (revision > 0) await reads.notOlderThan(revision);
      fromCache = cache.synced;
    }
    const found = fromCache ? objects.cached(at) : await objects.fresh(at);
    if (found === undefined) throw api.notFound(target.resource, target.name);
    await this.prepare(target, [found]);
    return found;
  }

  /** Like {@link get}, but returns only the fields that the caller may see. */
  async read(caller: Caller, target: NamedTarget, resourceVersion?: string): Promise<StoredObject> {
    return visibleTo(caller.user, target.resource, await this.get(target, resourceVersion));
  }

  /** Runs any webhook conversion to the served version up front, because responses are rendered synchronously. */
  private async prepare(
    { resource, served = resource }: Target,
    of: readonly { readonly object: KubeObject }[],
  ): Promise<void> {
    const { webhook } = served.custom ?? {};
    if (webhook === undefined) return;
    const own = of.map(({ object }) => object).filter(({ kind }) => kind === served.kind);
    await this.parts.catalog.conversions.prepare(webhook, own, api.apiVersionOf(served));
  }

  /** Runs a write, and prepares its result for the response. */
  private async write(target: Target, options: WriteOptions, work: () => Promise<Written>): Promise<Written> {
    const written = await this.onFreshPolicy(options, work);
    await this.prepare(target, [written]);
    return written;
  }

  /** Returns the `scale` subresource. */
  async getScale(target: NamedTarget, resourceVersion?: string): Promise<KubeObject> {
    const { resource } = target;
    const { object } = await this.get({ ...target, served: undefined }, resourceVersion);
    return scaleOf(resource, api.servedForm(resource, object));
  }

  private selectionOf(target: Target, { labelSelector, fieldSelector }: ListOptions | WatchOptions): Selection {
    const version = target.served?.custom === undefined ? target.resource : target.served;
    return selectionOf(version, labelSelector, fieldSelector, (states) => this.prepare(target, states));
  }

  async list(caller: Caller, target: Target, options: ListOptions): Promise<ListResult> {
    const view = viewFor(caller.user, target.resource, options.fieldSelector);
    const result = await this.parts.lists.list(
      target.resource,
      target.namespace,
      options,
      this.selectionOf(target, options),
    );
    await this.prepare(target, result.items);
    return view === undefined ? result : { ...result, items: result.items.map(view) };
  }

  async watch(caller: Caller, target: Target, options: WatchOptions): Promise<WatchSession> {
    const { resource, namespace } = target;
    const prepare = (states: readonly StoredObject[]): Promise<void> => this.prepare(target, states);
    const selection = this.selectionOf(target, options);
    const { cache, reads, clock } = this.parts;
    const view = viewFor(caller.user, resource, options.fieldSelector);
    const scope = { resource, namespace, selection, prepare, ...(view === undefined ? {} : { view }) };
    const session = await WatchSession.open(cache, reads, clock, scope, options);
    this.sessions.set(session, { user: caller.user, resource });
    session.whenEnded(() => this.sessions.delete(session));
    return session;
  }

  /** Ends the matching watches. Their clients reconnect to this or another server. */
  endWatches(matches: (user: User, resource: Resource) => boolean): void {
    for (const [session, { user, resource }] of this.sessions) if (matches(user, resource)) session.close();
  }

  async create(caller: Caller, target: Target, body: unknown, options: WriteOptions): Promise<Written> {
    const { authorizer, tokens, registry } = this.parts;
    const { resource, subresource } = target;
    if (resource === api.BINDINGS || (resource.resource === "pods" && subresource === "binding")) {
      const { warnings, ...status } = await createBinding(this.parts, caller, target, body, options);
      return { object: { ...SUCCESS, ...status }, created: true, warnings };
    }
    if (api.REVIEW_RESOURCES.includes(resource)) {
      return answerReview({ access: this.access, authorizer, tokens }, caller, target, body, options);
    }
    if (resource.resource === "serviceaccounts" && subresource === "token" && target.name !== undefined) {
      return createToken(tokens, this.reader(), caller, { ...target, name: target.name }, body, options);
    }
    const named = { ...target, name: target.name ?? nameIn(body) };
    if (resource.resource === "pods" && subresource === "eviction") {
      return this.createEviction(caller, named, body, options);
    }
    await checkCertificateRequest(target, body);
    return this.write(target, options, () => registry.create(caller, target, body, options));
  }

  async update(caller: Caller, target: NamedTarget, body: unknown, options: WriteOptions): Promise<Written> {
    const { registry } = this.parts;
    await this.catchUp(body);
    if (target.subresource === "scale") {
      return { object: await replaceScale(registry, caller, target, body, options), created: false, warnings: [] };
    }
    try {
      return await this.write(target, options, () => registry.update(caller, target, body, options));
    } catch (thrown) {
      if (!hasCode(thrown, "NotFound") || !createsOnUpdate(target, body)) throw thrown;
      await this.access.authorize(caller, "create", target);
      return this.create(caller, target, body, options);
    }
  }

  async patch(caller: Caller, target: NamedTarget, options: PatchOptions): Promise<Written> {
    const { registry, objects } = this.parts;
    await this.catchUp(options.body);
    if (target.subresource !== "scale") {
      if (options.type === "apply") await checkCertificateRequest(target, options.body);
      // An apply may create the object. The permission is determined beforehand, since the registry cannot authorize.
      const mayCreate =
        options.type === "apply" ? await this.access.prepare(caller.user, "create", target) : (): void => {};
      return this.write(target, options, () => registry.patch(caller, target, options, mayCreate));
    }
    const at = { ...target, namespace: target.resource.namespaced ? target.namespace : undefined };
    const current = await objects.cachedOrFresh(at);
    const object = await patchScale(registry, caller, target, current?.object, options);
    return { object, created: false, warnings: [] };
  }

  async delete(caller: Caller, target: NamedTarget, options: DeletionOptions): Promise<Deleted> {
    const deleted = await this.parts.registry.delete(caller, target, options);
    if (!deleted.gone) await this.prepare(target, [deleted]);
    return deleted;
  }

  /** Deletes all objects that match the list options and returns them. */
  async deleteCollection(
    caller: Caller,
    target: Target,
    list: ListOptions,
    options: DeletionOptions,
  ): Promise<ListResult> {
    const found = await this.list(caller, target, list);
    const queue = [...found.items];
    const work = async (): Promise<void> => {
      for (let state = queue.shift(); state !== undefined; state = queue.shift()) {
        const { name, namespace, uid } = state.object.metadata;
        try {
          const named: NamedTarget = { resource: target.resource, namespace, name };
          await this.parts.registry.delete(caller, named, { ...options, uid });
        } catch (thrown) {
          // Already deleted, or replaced by another object of the same name.
          if (!hasCode(thrown, "NotFound") && !hasCode(thrown, "Conflict")) throw thrown;
        }
      }
    };
    await Promise.all(Array.from({ length: COLLECTION_CONCURRENCY }, work));
    return found;
  }

  /** Opens a container's log. */
  async logs(target: NamedTarget, query: URLSearchParams, signal: AbortSignal): Promise<AsyncIterable<Buffer>> {
    return this.parts.logs.open(await this.readPod(target), query, signal);
  }

  /** Opens a pod stream. Throws if `protocols` is undefined, which means that the client did not request an upgrade. */
  async stream(
    caller: Caller,
    target: NamedTarget,
    kind: StreamKind,
    query: URLSearchParams,
    protocols: readonly string[] | undefined,
    signal: AbortSignal,
  ): Promise<Tunnel> {
    const pod = await this.readPod(target);
    if (protocols === undefined) {
      throw new TriremeError("BadRequest", `Upgrade request required: ${kind} needs a WebSocket or SPDY/3.1`);
    }
    await this.connect(caller, { ...target, subresource: kind }, streamOptionsOf(kind, query));
    return this.parts.streams.open(pod, kind, query, protocols, signal);
  }

  /** Runs admission for a pod stream or proxy request. Throws if the request is rejected. */
  connect(caller: Caller, target: NamedTarget, options: object): Promise<void> {
    return this.parts.registry.connect(caller, target, options);
  }

  private async readPod(target: NamedTarget): Promise<KubeObject> {
    const pod = await this.reader()(target);
    if (pod === undefined) throw api.notFound(target.resource, target.name);
    return pod;
  }

  /** Returns a function for linearizable object reads. All its calls share one request for the store's revision. */
  private reader(): (at: NamedTarget) => Promise<KubeObject | undefined> {
    const { reads, objects } = this.parts;
    let isFresh: Promise<boolean> | undefined;
    return async ({ resource, namespace, name }) => {
      const at = { resource, namespace, name };
      // Start this lazily, or a request that fails before awaiting it could leave an unhandled rejection.
      isFresh ??= reads.fresh();
      return ((await isFresh) ? objects.cached(at) : await objects.fresh(at))?.object;
    };
  }

  /**
   * Runs a write against up-to-date admission policy. An accepted write verifies this in its transaction. Rejections
   * and dry runs have no transaction, so they must wait for the cache to catch up.
   */
  private async onFreshPolicy(options: WriteOptions, write: () => Promise<Written>): Promise<Written> {
    const { reads } = this.parts;
    if (options.dryRun === true) await reads.fresh();
    try {
      return await write();
    } catch (thrown) {
      if (!hasCode(thrown, "Forbidden") || isDecidedElsewhere(thrown) || options.dryRun === true) throw thrown;
      if (!(await reads.fresh().catch(() => false))) throw thrown;
      return write();
    }
  }

  /** Deletes a pod unless a PodDisruptionBudget forbids it. */
  private async createEviction(
    caller: Caller,
    target: NamedTarget,
    body: unknown,
    options: WriteOptions,
  ): Promise<Written> {
    // As in Kubernetes, the removed version is still accepted here. It has the same fields.
    const isBeta = api.valueAt(body, ["apiVersion"]) === "policy/v1beta1";
    const current = isBeta ? { ...(body as object), apiVersion: "policy/v1" } : body;
    const decoded = api.decodeStrict(api.Eviction, current, options.fieldValidation ?? "Ignore", options.repeated);
    const kind = { group: "policy", version: "v1", kind: "Eviction", namespaced: true };
    const eviction = adoptPath(kind, decoded.object as api.Eviction, target.namespace, target.name);
    const deletion = toDeletionOptions(eviction.deleteOptions ?? {}, options.dryRun);
    const budgets = await this.parts.lists.list(api.PODDISRUPTIONBUDGETS as Resource, target.namespace, {});
    const { registry } = this.parts;
    const warnings = await registry.review(caller, target, "CREATE", eviction as KubeObject, deletion.dryRun);
    await registry.evict(caller, target, deletion, budgets.items);
    return { object: SUCCESS, created: true, warnings: [...decoded.warnings, ...warnings] };
  }

  /** Waits for the cache to reach the body's resourceVersion, so that it is not compared against stale state. */
  private async catchUp(body: unknown): Promise<void> {
    const version = (body as { metadata?: { resourceVersion?: unknown } } | null)?.metadata?.resourceVersion;
    if (typeof version !== "string" || !/^[1-9][0-9]{0,15}$/.test(version)) return;
    const revision = Number(version);
    if (revision > this.parts.cache.revision) await this.parts.cache.waitFor(revision, WRITE_CATCH_UP_MS);
  }
}

/** The response to a create that stores no object. */
const SUCCESS = {
  kind: "Status",
  apiVersion: "v1",
  metadata: {},
  status: "Success",
  code: 201,
} as unknown as KubeObject;

/** Whether an update may create a missing object. Never true if the body has a uid or resourceVersion. */
function createsOnUpdate({ resource, subresource }: Target, body: unknown): boolean {
  const { uid, resourceVersion } = (body as Partial<KubeObject>).metadata ?? {};
  return subresource === undefined && !uid && !resourceVersion && strategyFor(resource).createsOnUpdate === true;
}

function nameIn(body: unknown): string {
  const name = (body as { metadata?: { name?: unknown } } | null)?.metadata?.name;
  return typeof name === "string" ? name : "";
}
