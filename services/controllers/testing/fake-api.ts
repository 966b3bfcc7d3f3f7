/** A fake API with informers that receive its changes only when the test delivers them. For tests only. */
import type { KubeObject, Resource } from "@trireme/api";
import { ManualClock, TriremeError, createPrng } from "@trireme/base";
import type { ApiClient, DeleteOptions, PatchOptions, ResourceClient } from "@trireme/client";
import type { Change, EventRecorder, Informer, InformerFactory } from "@trireme/controller";
import { silentLogger } from "@trireme/telemetry";
import { type ControllerContext, addIndexes } from "../src/shared/context.ts";
import { createInformers } from "../src/shared/informers.ts";
import { CustomResources } from "../src/shared/custom-resources.ts";

/** Simulated outcome of a write: success, success with the response lost, or an error. */
export type WriteResult = "ok" | "lost response" | TriremeError;

interface Entry {
  readonly resource: string;
  readonly change: Change<KubeObject>;
  readonly revision: number;
}

/** An informer whose cache holds what the test has delivered. */
class FakeInformer implements Informer<KubeObject> {
  readonly synced = Promise.resolve();
  readonly hasSynced = true;
  readonly mode = "watch";
  revision = 0;
  private readonly objects = new Map<string, KubeObject>();
  private readonly indexes = new Map<string, (object: KubeObject) => readonly string[]>();
  private readonly listeners = new Set<(change: Change<KubeObject>) => void>();

  get(namespace: string, name: string): KubeObject | undefined {
    return this.objects.get(`${namespace}/${name}`);
  }

  list(namespace?: string): readonly KubeObject[] {
    return [...this.objects.values()].filter((one) => namespace === undefined || one.metadata.namespace === namespace);
  }

  byIndex(name: string, value: string): readonly KubeObject[] {
    return this.list().filter((one) => this.indexes.get(name)!(one).includes(value));
  }

  addIndex(name: string, indexOf: (object: KubeObject) => readonly string[]): void {
    this.indexes.set(name, indexOf);
  }

  onChange(listener: (change: Change<KubeObject>) => void): () => void {
    this.listeners.add(listener);
    for (const [key, object] of this.objects) listener({ type: "added", key, object });
    return () => this.listeners.delete(listener);
  }

  apply({ change, revision }: Entry): void {
    this.revision = revision;
    if (change.type === "deleted") this.objects.delete(change.key);
    else this.objects.set(change.key, change.object);
    for (const listener of this.listeners) listener(change);
  }

  start(): void {}
  stop(): void {}
}

/** The fake API, its informers, and a context for controllers. */
export class FakeCluster {
  readonly clock = new ManualClock(Date.parse("2026-11-22T10:00:00Z"));
  readonly events: string[] = [];
  readonly requests: string[] = [];
  /** The options of each deletion that was sent. */
  readonly deleteOptions: (DeleteOptions | undefined)[] = [];
  /** Decides the result of each write. */
  resultOf: (request: string) => WriteResult = () => "ok";
  readonly context: ControllerContext;
  private readonly objects = new Map<string, KubeObject>();
  private readonly undelivered: Entry[] = [];
  private readonly informers = new Map<string, FakeInformer>();
  private revision = 0;
  private uid = 0;

  constructor() {
    const factory = { informer: ({ resource }: Resource) => this.informer(resource) };
    const caches = createInformers(factory as unknown as InformerFactory);
    addIndexes(caches);
    const record = (object: KubeObject, reason: string, message: string): void =>
      void this.events.push(`${object.kind} ${object.metadata.name}: ${reason}: ${message}`);
    const recorder: EventRecorder = { normal: record, warning: record, stop() {} };
    const client = { resource: (resource: Resource, namespace?: string) => this.resource(resource, namespace) };
    this.context = {
      client: client as unknown as ApiClient,
      caches,
      cutoff: (periodMs) => this.clock.now() - periodMs,
      catchUp: async () => this.deliver(),
      clock: this.clock,
      prng: createPrng(1),
      events: recorder,
      log: silentLogger,
    };
  }

  /** Returns the informer of a resource. Call it before delivering changes. */
  informer<T extends KubeObject>(resource: string): Informer<T> {
    const informer = this.informers.get(resource) ?? new FakeInformer();
    this.informers.set(resource, informer);
    // Unchecked cast: the test must pass the type that matches the resource.
    return informer as unknown as Informer<T>;
  }

  /** Lists the objects stored in the fake API, bypassing the informers. */
  list(resource: string): KubeObject[] {
    return [...this.objects].filter(([key]) => key.startsWith(`${resource}/`)).map(([, object]) => object);
  }

  /** Creates or replaces an object, simulating another client. */
  put(resource: Resource, object: KubeObject): KubeObject {
    return this.store(resource.resource, object);
  }

  /** Deletes an object, simulating another client. */
  remove(resource: Resource, namespace: string, name: string): void {
    const key = `${resource.resource}/${namespace}/${name}`;
    const object = this.objects.get(key);
    if (object === undefined) return;
    this.objects.delete(key);
    this.addChange(resource.resource, { type: "deleted", key: `${namespace}/${name}`, object, old: object });
  }

  /** Delivers the next `count` pending events to the informers. Delivers all of them by default. */
  deliver(count = this.undelivered.length): void {
    for (const entry of this.undelivered.splice(0, count)) this.informers.get(entry.resource)?.apply(entry);
    // Advance all informers to the latest revision, as a watch bookmark would.
    if (this.undelivered.length === 0)
      for (const informer of this.informers.values()) informer.revision = this.revision;
  }

  private store(resource: string, object: KubeObject): KubeObject {
    const { namespace = "", name } = object.metadata;
    const key = `${resource}/${namespace}/${name}`;
    const old = this.objects.get(key);
    const uid = old?.metadata.uid ?? object.metadata.uid ?? `uid-${(this.uid += 1)}`;
    const stored = { ...object, metadata: { ...object.metadata, uid, resourceVersion: String(this.revision + 1) } };
    this.objects.set(key, stored);
    const change = { key: `${namespace}/${name}`, object: stored };
    this.addChange(resource, old === undefined ? { type: "added", ...change } : { type: "modified", ...change, old });
    return stored;
  }

  private addChange(resource: string, change: Change<KubeObject>): void {
    this.revision += 1;
    this.undelivered.push({ resource, change, revision: this.revision });
  }

  private resource(resource: Resource, namespace = ""): Partial<ResourceClient<KubeObject>> {
    const { resource: plural } = resource;
    const find = (name: string): KubeObject => {
      const found = this.objects.get(`${plural}/${namespace}/${name}`);
      if (found === undefined) throw new TriremeError("NotFound", `${plural} "${name}" not found`);
      return found;
    };
    const write = async <T>(request: string, effect: () => T): Promise<T> => {
      this.requests.push(request);
      const resultOf = this.resultOf(request);
      if (typeof resultOf !== "string") throw resultOf;
      const result = effect();
      if (resultOf === "lost response") throw new TriremeError("Unknown", `${request}: no response`);
      return result;
    };
    const checked = (object: KubeObject): KubeObject => {
      const current = find(object.metadata.name);
      const { resourceVersion } = object.metadata;
      if (resourceVersion !== undefined && resourceVersion !== current.metadata.resourceVersion) {
        throw new TriremeError("Conflict", `${plural} "${object.metadata.name}" has changed`);
      }
      return current;
    };
    return {
      get: async (name) => find(name),
      list: async () => ({ items: this.list(plural), resourceVersion: String(this.revision) }),
      create: (object) =>
        write(`create ${plural}`, () => {
          if (this.objects.has(`${plural}/${namespace}/${object.metadata.name}`)) {
            throw new TriremeError("AlreadyExists", `${plural} "${object.metadata.name}" already exists`);
          }
          return this.store(plural, object);
        }),
      update: (object) =>
        write(`update ${plural}`, () => {
          checked(object);
          return this.store(plural, object);
        }),
      updateStatus: (object) =>
        write(`status ${plural}`, () => {
          const { status } = object as KubeObject & { status: unknown };
          return this.store(plural, { ...checked(object), status } as KubeObject);
        }),
      patch: (name: string, { body }: PatchOptions) =>
        write(`patch ${plural}`, () => {
          const { metadata, spec } = body as { metadata?: Partial<KubeObject["metadata"]>; spec?: object };
          const current = checked({ metadata: { ...metadata, name } }) as KubeObject & { spec?: object };
          return this.store(plural, {
            ...current,
            metadata: { ...current.metadata, ...metadata },
            ...(spec && { spec: { ...current.spec, ...spec } }),
          });
        }),
      /** Echo the request back as the token, so that tests can inspect it. */
      subresource: (method, name, subresource, body) =>
        write(`${method.toLowerCase()} ${plural}/${subresource}`, () => {
          find(name);
          return { status: { token: JSON.stringify(body) } };
        }),
      delete: (name: string, options?: DeleteOptions) =>
        write(`delete ${plural}`, () => {
          this.deleteOptions.push(options);
          const { uid } = find(name).metadata;
          const expected = options?.preconditions?.uid;
          if (expected !== undefined && expected !== uid) throw new TriremeError("Conflict", `${name} has another uid`);
          checked({ metadata: { name, ...options?.preconditions } });
          this.remove(resource, namespace, name);
          return {};
        }),
    };
  }
}

/** Returns CustomResources backed by a fake server that serves `backups.example.com` and has no such objects. */
export function customResources(): CustomResources {
  const resources = [{ resource: "backups", responseKind: { kind: "Backup" }, scope: "Namespaced" }];
  const document = { items: [{ metadata: { name: "example.com" }, versions: [{ version: "v1", resources }] }] };
  const noObjects = {
    list: () => Promise.resolve({ items: [], resourceVersion: "1" }),
    watch: () => new Promise(() => {}),
  };
  const client = {
    raw: () => Promise.resolve({ status: 200, body: Buffer.from(JSON.stringify(document)) }),
    metadataOnly: () => ({ resource: () => noObjects }),
  };
  return new CustomResources({
    client: client as unknown as ApiClient,
    definitions: new FakeCluster().informer("customresourcedefinitions"),
    clock: new ManualClock(0),
    log: silentLogger,
  });
}
