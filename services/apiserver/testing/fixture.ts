/** Test fixture: a request pipeline over an in-memory store, without servers. */
import { generateKeyPairSync } from "node:crypto";
import { type Clock, systemClock } from "@trireme/base";
import { BINDINGS, type KubeObject, PODS, type Resource, type Status, resourceForKind } from "@trireme/api";
import { type KeyValue, type StoreClient, createMemoryStore, prefixEnd } from "@trireme/store-client";
import { silentLogger } from "@trireme/telemetry";
import { tokenKeyFromPem } from "../src/auth/tokens/jwt.ts";
import type { SigningKeys } from "../src/auth/tokens/signing-keys.ts";
import { bootstrap } from "../src/bootstrap/bootstrap.ts";
import { type Core, createCore } from "../src/core.ts";
import type { RequestPipeline } from "../src/pipeline/pipeline.ts";
import type { PodBinding } from "../src/registry/binding.ts";
import type { Caller } from "../src/request/request.ts";
import { REGISTRY_PREFIX } from "../src/storage/keys.ts";
import type { WatchCache } from "../src/storage/watch-cache.ts";

export const ADMIN: Caller = { user: { name: "admin", groups: ["system:masters"] }, userAgent: "test/1" };

export function callerNamed(name: string, ...groups: string[]): Caller {
  return { user: { name, groups: [...groups, "system:authenticated"] }, userAgent: "test/1" };
}

type Refusal = { readonly code: string; readonly message: string };

export interface Fixture {
  readonly store: StoreClient;
  readonly cache: WatchCache;
  readonly pipeline: RequestPipeline;
  readonly core: Core;
  /** Creates an object in `metadata.namespace`, or in `default` if that is unset. */
  create(object: KubeObject, caller?: Caller): Promise<KubeObject>;
  /** Binds pods of `default` with one BindingList. Returns the error or the new revision of each. */
  bindAll(caller: Caller, bindings: readonly PodBinding[]): Promise<({ error: Refusal } | { revision: number })[]>;
  stop(): Promise<void>;
}

const KEY = tokenKeyFromPem(
  generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey.export({ type: "pkcs8", format: "pem" }) as string,
  "the fixture",
);
/** Token signing keys shared by all test pipelines in this process. */
export const KEYS: SigningKeys = { signing: KEY, verifying: new Map([[KEY.id, KEY]]) };

/** The content of a store after the bootstrap, which takes longer than most tests. So a process runs it once. */
let bootstrapped: Promise<readonly KeyValue[]> | undefined;

async function readBootstrapped(): Promise<readonly KeyValue[]> {
  const fixture = await startPipeline(createMemoryStore());
  const { kvs } = await fixture.store.range({ key: REGISTRY_PREFIX, rangeEnd: prefixEnd(REGISTRY_PREFIX) });
  await fixture.stop();
  return kvs.toSorted((a, b) => a.modRevision - b.modRevision);
}

/** Starts a pipeline. Pass the same store to several pipelines to simulate multiple servers. */
export async function startPipeline(
  given?: StoreClient,
  clock: Clock = systemClock,
  rootCa?: string,
): Promise<Fixture> {
  const store = given ?? createMemoryStore();
  const log = silentLogger;
  const config = {
    pkiDir: "/nonexistent",
    serviceCidr: "10.96.0.0/16",
    podCidr: "10.244.0.0/16",
    nodePortRange: "30000-32767",
  };
  const core = createCore({
    config,
    store,
    tokenKeys: KEYS,
    rootCa: () => rootCa,
    clock,
    log,
  });
  const { authorizer, cache, pipeline, reads } = core;
  await cache.start();
  if (given === undefined) {
    for (const { key, value } of await (bootstrapped ??= readBootstrapped())) await store.put({ key, value });
    await reads.notOlderThan(await store.readRevision());
  } else {
    const signal = new AbortController().signal;
    await bootstrap({
      pipeline,
      cache,
      reads,
      serviceCidr: config.serviceCidr,
      apiServers: ["10.0.0.1:6443"],
      self: undefined,
      log,
      signal,
    });
  }
  authorizer.begin();
  return {
    store,
    cache,
    pipeline,
    core,
    async create(object, caller = ADMIN) {
      const resource = resourceForKind(object.apiVersion!, object.kind!) as Resource;
      const namespace = resource.namespaced ? (object.metadata.namespace ?? "default") : undefined;
      return (await pipeline.create(caller, { resource, namespace }, object, { fieldValidation: "Strict" })).object;
    },
    async bindAll(caller, bindings) {
      const items = bindings.map(({ pod, uid, node }) => ({ metadata: { name: pod, uid }, target: { name: node } }));
      const target = { resource: BINDINGS as Resource, namespace: "default" };
      const { object } = await pipeline.create(caller, target, { kind: "BindingList", items }, {});
      const { causes = [] } = (object as Status).details!;
      const outcomes = bindings.map(async ({ pod: name }, i) => {
        const cause = causes.find(({ field }) => field === `items[${i}]`);
        if (cause !== undefined) return { error: { code: cause.reason!, message: cause.message! } };
        return { revision: (await pipeline.get(ADMIN, { ...target, resource: PODS as Resource, name })).revision };
      });
      return Promise.all(outcomes);
    },
    async stop() {
      cache.stop();
      await store.close();
    },
  };
}

/** Returns a valid pod. */
export function podNamed(name: string, extra: { nodeName?: string; labels?: Record<string, string> } = {}): KubeObject {
  const { nodeName, labels } = extra;
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name, ...(labels === undefined ? {} : { labels }) },
    spec: { containers: [{ name: "c", image: "x:1" }], ...(nodeName === undefined ? {} : { nodeName }) },
  } as KubeObject;
}
