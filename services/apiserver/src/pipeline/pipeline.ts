import type { KubeObject, Resource } from "@trireme/api";
import type { Registry } from "../registry/registry.ts";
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
import type { Catalog, LiveCatalog } from "../storage/catalog.ts";
import type { ConsistentReads } from "../storage/consistent-reads.ts";
import { AccessControl, type Selectors } from "./access-control.ts";
import { type OperationParts, ResourceOperations } from "./operations.ts";
import type { StreamKind, Tunnel } from "../egress/pod-streams.ts";

interface Operation {
  readonly verb: string;
  readonly target: Target;
  readonly selectors?: Selectors;
  readonly body?: unknown;
  readonly query?: URLSearchParams | undefined;
}

interface PipelineParts extends OperationParts {
  /** Returns a registry whose writes change only a private copy of the cluster, and the catalog of that copy. */
  readonly stage: () => { readonly registry: Registry; readonly catalog: Catalog };
}

/** Marks a dry run in the audit log, as in a REST request. */
const DRY_RUN = new URLSearchParams({ dryRun: "All" });

/**
 * Authorizes and runs requests from gRPC and from in-process components. The HTTP handler must authorize before reading
 * the body, so it calls `access` and `operations` directly instead.
 */
export class RequestPipeline {
  readonly access: AccessControl;
  readonly operations: ResourceOperations;
  readonly catalog: LiveCatalog;
  readonly reads: ConsistentReads;
  private readonly parts: PipelineParts;

  constructor(parts: PipelineParts) {
    this.parts = parts;
    this.reads = parts.reads;
    this.access = new AccessControl(parts.authorizer, parts.reads);
    this.catalog = parts.catalog;
    this.operations = new ResourceOperations(parts, this.access);
  }

  /** Begins a series of dry runs, each of which sees the results of the earlier ones. Authorization sees none of them. */
  sandbox(): Pick<RequestPipeline, "patch"> & { readonly catalog: Catalog } {
    const { registry, catalog } = this.parts.stage();
    const staged = new RequestPipeline({ ...this.parts, registry });
    return { catalog, patch: (caller, target, options) => staged.patch(caller, target, { ...options, dryRun: true }) };
  }

  get(caller: Caller, target: NamedTarget, resourceVersion?: string): Promise<StoredObject> {
    return this.run(caller, { verb: "get", target }, () => this.operations.read(caller, target, resourceVersion));
  }

  getScale(caller: Caller, target: NamedTarget, resourceVersion?: string): Promise<KubeObject> {
    return this.run(caller, { verb: "get", target }, () => this.operations.getScale(target, resourceVersion));
  }

  list(caller: Caller, target: Target, options: ListOptions): Promise<ListResult> {
    return this.run(caller, { verb: "list", target, selectors: options }, () =>
      this.operations.list(caller, target, options),
    );
  }

  watch(caller: Caller, target: Target, options: WatchOptions): Promise<WatchSession> {
    return this.run(caller, { verb: "watch", target, selectors: options }, () =>
      this.operations.watch(caller, target, options),
    );
  }

  /** Ends the watches that `matches` selects (all by default). Their clients reconnect to this or another server. */
  endWatches(matches: (user: User, resource: Resource) => boolean = () => true): void {
    this.operations.endWatches(matches);
  }

  create(caller: Caller, target: Target, body: unknown, options: WriteOptions): Promise<Written> {
    return this.run(caller, { verb: "create", target, body }, () =>
      this.operations.create(caller, target, body, options),
    );
  }

  update(caller: Caller, target: NamedTarget, body: unknown, options: WriteOptions): Promise<Written> {
    return this.run(caller, { verb: "update", target, body }, () =>
      this.operations.update(caller, target, body, options),
    );
  }

  patch(caller: Caller, target: NamedTarget, options: PatchOptions): Promise<Written> {
    return this.run(
      caller,
      { verb: "patch", target, body: options.body, query: options.dryRun ? DRY_RUN : undefined },
      () => this.operations.patch(caller, target, options),
    );
  }

  delete(caller: Caller, target: NamedTarget, options: DeletionOptions): Promise<Deleted> {
    return this.run(caller, { verb: "delete", target }, () => this.operations.delete(caller, target, options));
  }

  logs(
    caller: Caller,
    target: NamedTarget,
    query: URLSearchParams,
    signal: AbortSignal,
  ): Promise<AsyncIterable<Buffer>> {
    return this.run(caller, { verb: "get", target: { ...target, subresource: "log" }, query }, () =>
      this.operations.logs(target, query, signal),
    );
  }

  /** Opens a stream into a pod. */
  stream(
    caller: Caller,
    target: NamedTarget,
    kind: StreamKind,
    query: URLSearchParams,
    protocols: readonly string[],
    signal: AbortSignal,
  ): Promise<Tunnel> {
    return this.run(caller, { verb: "create", target: { ...target, subresource: kind }, query }, () =>
      this.operations.stream(caller, target, kind, query, protocols, signal),
    );
  }

  /** Authorizes, runs and audits an operation. A watch or stream is audited once, when it has been opened. */
  private async run<T extends object>(caller: Caller, operation: Operation, act: () => Promise<T>): Promise<T> {
    const { verb, target, selectors, body, query } = operation;
    const audit = caller.audit?.(verb, target, query);
    try {
      await this.access.authorize(caller, verb, target, selectors);
      audit?.requestBody(body);
      const result = await act();
      const { object, created, previous } = result as Partial<Written>;
      if (verb !== "get") audit?.responseBody(object, previous);
      audit?.completed(created === true ? 201 : 200);
      return result;
    } catch (thrown) {
      audit?.failed(thrown);
      throw thrown;
    }
  }
}
