import { type DeleteOptions, type KubeObject, type Resource, resourceForKind } from "@trireme/api";
import { type Clock, TriremeError } from "@trireme/base";
import type { Bus } from "@trireme/bus";
import { type StoreClient, createMemoryStore } from "@trireme/store-client";
import type { Logger } from "@trireme/telemetry";
import { impersonated } from "./auth/impersonation.ts";
import type { SigningKeys } from "./auth/tokens/signing-keys.ts";
import { bootstrap } from "./bootstrap/bootstrap.ts";
import { createCore } from "./core.ts";
import { toDeletionOptions } from "./pipeline/deletion-options.ts";
import type { RequestPipeline } from "./pipeline/pipeline.ts";
import { parseFence } from "./registry/fence.ts";
import type { WatchSession } from "./registry/watch-session.ts";
import { recordDeath } from "./relay/dead-machines.ts";
import { Relay } from "./relay/relay.ts";
import type { Caller, ListOptions, PatchOptions } from "./request/request.ts";
import type { User } from "./request/user.ts";
import { encodeObject } from "./storage/codec.ts";
import { keyOfObject } from "./storage/keys.ts";

/** A request to a {@link MemoryApi}. */
export interface MemoryRequest {
  readonly user: User;
  /** The user to impersonate. */
  readonly as?: string | undefined;
  readonly fence?: string | undefined;
  readonly verb: "get" | "list" | "create" | "update" | "patch" | "delete";
  readonly resource: Resource;
  readonly namespace?: string | undefined;
  readonly name?: string | undefined;
  readonly subresource?: string | undefined;
  /** The object, or the options of a list, patch or delete. */
  readonly body?: unknown;
}

/** A committed change. `before` is undefined for a creation, and `after` for a deletion. */
export interface ObjectChange<T = KubeObject> {
  readonly before: T | undefined;
  readonly after: T | undefined;
}

/** The request pipeline and the relay over an in-memory store, for simulations. Objects must not be mutated. */
export interface MemoryApi {
  readonly revision: number;
  call(request: MemoryRequest): Promise<unknown>;
  /** Watches the objects that a list request selects. */
  watch(request: MemoryRequest): Promise<WatchSession>;
  /** Records the verdict that the machine `name` is dead, as a server does. */
  recordDeath(name: string): Promise<void>;
  objects<T extends KubeObject>(resource: Resource<T>): T[];
  onChange<T extends KubeObject>(resource: Resource<T>, listener: (change: ObjectChange<T>) => void): void;
}

export interface MemoryApiOptions {
  /** The initial state, which is stored unchanged. The default objects are added unless it contains ClusterRoles. */
  readonly objects: readonly KubeObject[];
  /** Defaults to an empty store. */
  readonly store?: StoreClient | undefined;
  readonly bus: Bus;
  /** The resources that the relay publishes. */
  readonly relayed: readonly Resource[];
  readonly serviceCidr: string;
  readonly rootCa: string;
  readonly clock: Clock;
  readonly log: Logger;
}

const NO_KEYS: SigningKeys = {
  get signing(): never {
    throw new TriremeError("MethodNotAllowed", "an in-memory API issues no tokens");
  },
  verifying: new Map(),
};

/** Starts an API without listeners. It holds no resources other than timers of the given clock. */
export async function startMemoryApi(options: MemoryApiOptions): Promise<MemoryApi> {
  const { objects, bus, relayed, serviceCidr, rootCa, clock, log } = options;
  const store = options.store ?? createMemoryStore();
  const config = { pkiDir: "/nonexistent", serviceCidr, podCidr: "10.244.0.0/14", nodePortRange: "30000-32767" };
  const { authorizer, cache, pipeline, reads } = createCore({
    config,
    store,
    tokenKeys: NO_KEYS,
    rootCa: () => rootCa,
    clock,
    log,
  });
  await cache.start();
  for (const object of objects) {
    const { apiVersion = "", kind = "", metadata } = object;
    const key = keyOfObject(resourceForKind(apiVersion, kind)!, metadata.namespace, metadata.name);
    await store.put({ key, value: encodeObject(object) });
  }
  if (!objects.some(({ kind }) => kind === "ClusterRole")) {
    const { signal } = new AbortController();
    await bootstrap({
      pipeline,
      cache,
      reads,
      serviceCidr,
      apiServers: ["192.0.2.1:6443"],
      self: undefined,
      log,
      signal,
    });
  }
  authorizer.begin();
  if (relayed.length > 0)
    new Relay({ pipeline, cache, bus, clock, log, name: "simulation", resources: relayed }).start();
  return {
    get revision() {
      return cache.revision;
    },
    call: (request) => execute(pipeline, request),
    watch: (request) => pipeline.watch(callerOf(request), request, request.body as ListOptions),
    recordDeath: (name) => recordDeath(pipeline, cache, name, clock.now()),
    objects: (resource) => Array.from(cache.of(resource).range(""), ({ object }) => object as never),
    onChange(resource, listener) {
      cache.subscribe(resource, {
        onEvent: ({ previous, current }) => listener({ before: previous?.object, after: current?.object } as never),
        onReset: () => log.error("watch cache was reset"),
      });
    },
  };
}

function callerOf({ user, as, fence }: MemoryRequest): Caller {
  return {
    user: as === undefined ? user : impersonated({ name: as, groups: [] }),
    actor: user,
    fence: parseFence(fence),
  };
}

async function execute(pipeline: RequestPipeline, request: MemoryRequest): Promise<unknown> {
  const { resource, namespace, name = "", subresource, body } = request;
  const caller = callerOf(request);
  const target = { resource, namespace, name, subresource };
  switch (request.verb) {
    case "get":
      return subresource === "scale" ? pipeline.getScale(caller, target) : (await pipeline.get(caller, target)).object;
    case "list": {
      const { items, revision } = await pipeline.list(caller, { resource, namespace }, body as ListOptions);
      return { items: items.map(({ object }) => object), resourceVersion: String(revision) };
    }
    case "create":
      return (await pipeline.create(caller, { ...target, name: request.name }, body, {})).object;
    case "update":
      return (await pipeline.update(caller, target, body, {})).object;
    case "patch":
      return (await pipeline.patch(caller, target, body as PatchOptions)).object;
    case "delete":
      return (await pipeline.delete(caller, target, toDeletionOptions(body as DeleteOptions))).object;
  }
}
