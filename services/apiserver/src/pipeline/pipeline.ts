import { PODS, type KubeObject, type Resource } from "@trireme/api";
import type { BindingOutcome, PodBinding } from "../registry/binding.ts";
import type { WatchSession } from "../registry/watch-session.ts";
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
import { AccessControl } from "./access-control.ts";
import { type OperationParts, ResourceOperations } from "./operations.ts";
import type { StreamKind, Tunnel } from "./pod-streams.ts";

/**
 * Authorizes and runs requests from gRPC and from in-process components. The HTTP handler must authorize before reading
 * the body, so it calls `access` and `operations` directly instead.
 */
export class RequestPipeline {
  readonly access: AccessControl;
  readonly operations: ResourceOperations;
  readonly catalog: LiveCatalog;

  constructor(parts: OperationParts) {
    this.access = new AccessControl(parts.authorizer, parts.reads);
    this.catalog = parts.catalog;
    this.operations = new ResourceOperations(parts, this.access);
  }

  async get(caller: Caller, target: NamedTarget, resourceVersion?: string): Promise<StoredObject> {
    await this.access.authorize(caller, "get", target);
    return this.operations.read(caller, target, resourceVersion);
  }

  async getScale(caller: Caller, target: NamedTarget, resourceVersion?: string): Promise<KubeObject> {
    await this.access.authorize(caller, "get", target);
    return this.operations.getScale(target, resourceVersion);
  }

  async list(caller: Caller, target: Target, options: ListOptions): Promise<ListResult> {
    await this.access.authorize(caller, "list", target, options.fieldSelector);
    return this.operations.list(caller, target, options);
  }

  async watch(caller: Caller, target: Target, options: WatchOptions): Promise<WatchSession> {
    await this.access.authorize(caller, "watch", target, options.fieldSelector);
    return this.operations.watch(caller, target, options);
  }

  /** Ends the watches that `matches` selects (all by default). Their clients reconnect to this or another server. */
  endWatches(matches: (user: User, resource: Resource) => boolean = () => true): void {
    this.operations.endWatches(matches);
  }

  async create(caller: Caller, target: Target, body: unknown, options: WriteOptions): Promise<Written> {
    await this.access.authorize(caller, "create", target);
    return this.operations.create(caller, target, body, options);
  }

  async update(caller: Caller, target: NamedTarget, body: unknown, options: WriteOptions): Promise<Written> {
    await this.access.authorize(caller, "update", target);
    return this.operations.update(caller, target, body, options);
  }

  async patch(caller: Caller, target: NamedTarget, options: PatchOptions): Promise<Written> {
    await this.access.authorize(caller, "patch", target);
    return this.operations.patch(caller, target, options);
  }

  async delete(caller: Caller, target: NamedTarget, options: DeletionOptions): Promise<Deleted> {
    await this.access.authorize(caller, "delete", target);
    return this.operations.delete(caller, target, options);
  }

  /** Binds pods to nodes in batched, fenced transactions. */
  async bindAll(caller: Caller, bindings: readonly PodBinding[]): Promise<BindingOutcome[]> {
    const subresource = { resource: PODS as Resource, subresource: "binding" };
    for (const { namespace, pod } of bindings) {
      await this.access.authorize(caller, "create", { ...subresource, namespace, name: pod });
    }
    return this.operations.bindAll(caller, bindings);
  }

  async logs(
    caller: Caller,
    target: NamedTarget,
    query: URLSearchParams,
    signal: AbortSignal,
  ): Promise<AsyncIterable<Buffer>> {
    await this.access.authorize(caller, "get", { ...target, subresource: "log" });
    return this.operations.logs(target, query, signal);
  }

  /** Opens a stream into a pod. */
  async stream(
    caller: Caller,
    target: NamedTarget,
    kind: StreamKind,
    query: URLSearchParams,
    protocols: readonly string[],
    signal: AbortSignal,
  ): Promise<Tunnel> {
    await this.access.authorize(caller, "create", { ...target, subresource: kind });
    return this.operations.stream(caller, target, kind, query, protocols, signal);
  }
}
