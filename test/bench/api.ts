/**
 * `tri bench api`: throughput of one of three apiservers with 1, 64 and 1,000 concurrent clients, which share at most 64
 * connections; each watch has its own. The baseline is the same operation on that server's store, through the client
 * that the apiserver uses. Each figure is the median of three rounds.
 */
import { readFileSync } from "node:fs";
import { CONFIGMAPS, type ConfigMap } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { type StoreClient, createStoreClient, prefixEnd } from "@trireme/store-client";
import { settledStatus, triOk } from "../e2e/cluster.ts";
import { benchClient } from "../e2e/following-client.ts";
import { medianOfRounds, printFigure } from "./report/figures.ts";

const CLIENTS = [1, 64, 1000];
const ROUND_MS = 1500;
const DELIVERY_TIMEOUT_MS = 30_000;
const LISTED_OBJECTS = 20;
const VALUE = "x".repeat(256);

/** The operations that the API and the store have in common. A collection is a namespace or a key prefix. */
interface Target {
  create(collection: string, name: string): Promise<unknown>;
  get(collection: string, name: string): Promise<unknown>;
  list(collection: string): Promise<unknown>;
  /** Resolves once the watch will receive all later changes. */
  watch(collection: string, onEvent: () => void, signal: AbortSignal): Promise<void>;
}

function apiTarget(client: ApiClient): Target {
  const maps = (namespace: string) => client.resource<ConfigMap>(CONFIGMAPS, namespace);
  return {
    create: (collection, name) => maps(collection).create({ metadata: { name }, data: { value: VALUE } }),
    get: (collection, name) => maps(collection).get(name),
    list: (collection) => maps(collection).list(),
    async watch(collection, onEvent, signal) {
      const { resourceVersion } = await maps(collection).list({ limit: 1 });
      await new Promise<void>((onOpen, reject) => {
        maps(collection).watch({ resourceVersion, signal, onOpen }, onEvent).catch(reject);
      });
    },
  };
}

/** Uses a new client. A user may have 1,024 connections, so those of earlier workloads must be closed. */
async function withApi<T>(run: (api: Target) => Promise<T>): Promise<T> {
  const client = await benchClient();
  try {
    return await run(apiTarget(client));
  } finally {
    client.close();
  }
}

function storeTarget(store: StoreClient): Target {
  const range = (collection: string) => ({ key: `/${collection}/`, rangeEnd: prefixEnd(`/${collection}/`) });
  return {
    create: (collection, name) => store.put({ key: `/${collection}/${name}`, value: Buffer.from(VALUE) }),
    get: (collection, name) => store.range({ key: `/${collection}/${name}` }),
    list: (collection) => store.range(range(collection)),
    async watch(collection, onEvent, signal) {
      const startRevision = (await store.readRevision()) + 1;
      const watch = store.watch({ ...range(collection), startRevision }, { onEvents: onEvent, onEnd: () => {} });
      signal.addEventListener("abort", () => watch.close());
    },
  };
}

/** Returns the operations per second of clients that each wait for one operation before starting the next. */
function throughput(clients: number, operation: () => Promise<unknown>): Promise<number> {
  return medianOfRounds(async () => {
    const start = performance.now();
    let done = 0;
    const loop = async (): Promise<void> => {
      for (; performance.now() - start < ROUND_MS; done++) await operation();
    };
    await Promise.all(Array.from({ length: clients }, loop));
    return (done * 1000) / (performance.now() - start);
  });
}

/** Returns the events delivered per second, if each write waits until all watchers have received it. */
async function fanOut(target: Target, watchers: number): Promise<number> {
  const watches = Array.from({ length: watchers }, () => new AbortController());
  let delivered = Promise.withResolvers<void>();
  let events = 0;
  const onEvent = (): void => {
    if (++events % watchers === 0) delivered.resolve();
  };
  for (const { signal } of watches) await target.watch("kube-node-lease", onEvent, signal);
  const writes = await throughput(1, () => {
    delivered = Promise.withResolvers();
    // A watch that has ended would otherwise block the benchmark forever.
    const timer = setTimeout(delivered.reject, DELIVERY_TIMEOUT_MS, new Error("an event did not reach all watchers"));
    const written = target.create("kube-node-lease", crypto.randomUUID());
    return Promise.all([written, delivered.promise]).finally(() => clearTimeout(timer));
  });
  for (const watch of watches) watch.abort();
  return writes * watchers;
}

const WORKLOADS: Readonly<Record<string, (target: Target, clients: number) => Promise<number>>> = {
  get: (target, clients) => throughput(clients, () => target.get("kube-public", "listed-0")),
  list: (target, clients) => throughput(clients, () => target.list("kube-public")),
  "watch events": fanOut,
  create: (target, clients) => throughput(clients, () => target.create("default", crypto.randomUUID())),
};

await triOk("down", "--purge");
try {
  await triOk("up", "--nodes", "0");
  const { endpoints, cacert, cert, key } = (await settledStatus()).etcd;
  const tls = { ca: readFileSync(cacert), cert: readFileSync(cert), key: readFileSync(key) };
  const store = storeTarget(createStoreClient({ endpoints, tls }));
  const createListed = async (target: Target): Promise<void> => {
    for (let i = 0; i < LISTED_OBJECTS; i++) await target.create("kube-public", `listed-${i}`);
  };
  await Promise.all([withApi(createListed), createListed(store)]);
  for (const [name, measure] of Object.entries(WORKLOADS)) {
    for (const clients of CLIENTS) {
      const value = await withApi((api) => measure(api, clients));
      const baseline = await measure(store, clients);
      printFigure({ bench: "api", figure: `${name}, ${clients} clients`, unit: "1/s", value, baseline });
    }
  }
} finally {
  await triOk("down", "--purge");
}
process.exit();
