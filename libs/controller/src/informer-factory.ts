import { LEASES } from "@trireme/api";
import { type Clock, assert } from "@trireme/base";
import { type Bus, eventSubject } from "@trireme/bus";
import type { ApiClient, ApiObject, ResourceRef } from "@trireme/client";
import type { Logger, Registry } from "@trireme/telemetry";
import { ELECTION_NAMESPACE, type LeaseObject } from "./election-lease.ts";
import type { Informer, ListWatch } from "./informer-types.ts";
import { createInformer } from "./informer.ts";
import { createStreamVerifier } from "./stream-verifier.ts";

/** Restricts an informer to a subset of a resource's objects. */
export interface InformerScope<T extends ApiObject> {
  readonly namespace?: string;
  /** Field selector, e.g. `spec.nodeName=node1`. If set, `matches` must be set too. */
  readonly fieldSelector?: string;
  readonly matches?: (object: T) => boolean;
  /**
   * Subject of a stream that carries exactly these objects, or `null` to use only the API watch. Defaults to the
   * resource's stream if the informer is unfiltered, and to no stream otherwise.
   */
  readonly subject?: string | null;
  /** Returns how long to wait for the stream to resume before falling back to a watch. Default: not at all. */
  readonly fallbackDelayMs?: () => number;
  /** Whether to cache only object metadata. */
  readonly metadataOnly?: boolean;
  /**
   * Removes what no reader needs from an object before it is cached. Only for informers without a stream. All users of
   * a shared informer get the first caller's transform.
   */
  readonly transform?: (object: T) => T;
}

/** Options shared by all informers of a factory. */
export interface InformerFactoryOptions {
  readonly client: ApiClient;
  /** Without a bus all informers use API watches. */
  readonly bus?: Bus;
  readonly clock?: Clock;
  readonly log?: Logger;
  readonly registry?: Registry;
}

/** Count of completed list and watch calls for one resource and result. An expired watch counts as a success. */
export interface ApiReads {
  readonly resource: string;
  readonly result: "success" | "error";
  lists: number;
  watches: number;
}

/** Creates informers and shares them within a process. */
export interface InformerFactory {
  /**
   * Returns the informer for a resource and scope, shared between callers. Starts it if the factory has been started.
   */
  informer<T extends ApiObject>(resource: ResourceRef, scope?: InformerScope<T>): Informer<T>;
  start(): void;
  /** Resolves once all informers have synced. */
  synced(): Promise<void>;
  /** Number of finished lists and watches per resource. */
  reads(): readonly ApiReads[];
  stop(): void;
}

/** Resources that are not streamed. The contents of Secrets and ConfigMaps must not be published on the bus. */
const NOT_STREAMED: ReadonlySet<string> = new Set(["secrets", "configmaps", "events"]);

/** Returns a ListWatch for a resource, backed by an API client. `transform` is applied to every object. */
export function listWatchOf<T extends ApiObject>(
  client: ApiClient,
  resource: ResourceRef,
  namespace?: string,
  transform: (object: T) => T = (object) => object,
): ListWatch<T> {
  const objects = client.resource<T>(resource, namespace);
  return {
    list: (options) => objects.list(options).then((list) => ({ ...list, items: list.items.map(transform) })),
    watch: (options, onEvent) =>
      objects.watch(options, ({ type, object }) => onEvent({ type, object: transform(object) })),
    get: async (inNamespace, name) =>
      transform(await client.resource<T>(resource, resource.namespaced ? inNamespace : undefined).get(name)),
  };
}

export function createInformerFactory(options: InformerFactoryOptions): InformerFactory {
  const informers = new Map<string, Informer<ApiObject>>();
  const reads = new Map<string, ApiReads>();
  const verify = createStreamVerifier(
    (name) => options.client.resource<LeaseObject>(LEASES, ELECTION_NAMESPACE).get(name),
    options.clock,
    options.log,
  );
  let started = false;

  function count(resource: string, kind: "list" | "watch", ok: boolean): void {
    const result = ok ? "success" : "error";
    const existing = reads.get(`${resource} ${result}`) ?? { resource, result, lists: 0, watches: 0 };
    existing[kind === "list" ? "lists" : "watches"] += 1;
    reads.set(`${resource} ${result}`, existing);
  }

  function subjectOf<T extends ApiObject>(resource: ResourceRef, scope: InformerScope<T>): string | undefined {
    if (scope.subject !== undefined) return scope.subject ?? undefined;
    const restricted =
      scope.namespace !== undefined || scope.fieldSelector !== undefined || scope.metadataOnly === true;
    return restricted || NOT_STREAMED.has(resource.resource) ? undefined : eventSubject(resource);
  }

  return {
    informer<T extends ApiObject>(resource: ResourceRef, scope: InformerScope<T> = {}): Informer<T> {
      const subject = subjectOf(resource, scope);
      const { metadataOnly = false, transform } = scope;
      assert(transform === undefined || subject === undefined, "streamed objects are not transformed");
      const id = [resource.resource, resource.group, scope.namespace, scope.fieldSelector, subject, metadataOnly].join(
        "|",
      );
      const existing = informers.get(id);
      // The id contains the resource, which determines the type.
      if (existing !== undefined) return existing as unknown as Informer<T>;
      const { client, bus, clock, log, registry } = options;
      const informer = createInformer<T>({
        name: resource.resource,
        onRead: (kind, ok) => count(resource.resource, kind, ok),
        listWatch: listWatchOf(metadataOnly ? client.metadataOnly() : client, resource, scope.namespace, transform),
        ...(scope.fieldSelector === undefined ? {} : { fieldSelector: scope.fieldSelector }),
        ...(scope.matches === undefined ? {} : { matches: scope.matches }),
        ...(scope.fallbackDelayMs === undefined ? {} : { fallbackDelayMs: scope.fallbackDelayMs }),
        ...(bus === undefined || subject === undefined ? {} : { stream: { bus, subject, verify } }),
        ...(clock === undefined ? {} : { clock }),
        ...(log === undefined ? {} : { log }),
        ...(registry === undefined ? {} : { registry }),
      });
      informers.set(id, informer as unknown as Informer<ApiObject>);
      if (started) informer.start();
      return informer;
    },
    start() {
      started = true;
      for (const informer of informers.values()) informer.start();
    },
    async synced() {
      await Promise.all([...informers.values()].map((informer) => informer.synced));
    },
    reads: () => [...reads.values()],
    stop() {
      started = false;
      for (const informer of informers.values()) informer.stop();
    },
  };
}
