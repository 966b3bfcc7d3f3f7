/** Goal: no create fails because of lost races for shared keys. Method: a rival server wins before each transaction. */
import { type KubeObject, type Node, RESOURCEQUOTAS, type Resource, type Service } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import { type StoreClient, createMemoryStore } from "@trireme/store-client";
import { expect, it, onTestFinished } from "vitest";
import { ADMIN, type Fixture, startPipeline } from "../../testing/fixture.ts";
import { ObjectStore } from "./object-store.ts";

/** More than the attempts of a write. */
const LOSSES = 40;

const named = (kind: string, name: string, spec?: object): KubeObject =>
  ({ apiVersion: "v1", kind, metadata: { name }, ...(spec && { spec }) }) as KubeObject;

/** Starts two servers. `race.before` runs before each transaction of the slow one. */
async function startRivals() {
  const store = createMemoryStore();
  const clock = new ManualClock();
  const race = { before: async (_keys: string[]): Promise<unknown> => undefined };
  const txn: StoreClient["txn"] = async (request) => {
    await race.before(request.compare.map(({ key }) => key));
    return store.txn(request);
  };
  const fast = await startPipeline(store);
  const slow = await startPipeline({ ...store, txn }, clock);
  onTestFinished(() => {
    slow.cache.stop();
    return fast.stop();
  });
  return { fast, slow, race, clock };
}

async function limitConfigMaps({ create, pipeline }: Fixture): Promise<void> {
  const hard = { "count/configmaps": "1000" };
  const quota = await create(named("ResourceQuota", "q", { hard }));
  const target = { resource: RESOURCEQUOTAS as Resource, namespace: "default", name: "q", subresource: "status" };
  await pipeline.update(ADMIN, target, { ...quota, status: { hard, used: {} } }, {});
}

/** Returns the value that a transaction allocates from a range. */
const claimed = (keys: string[], range: string): string =>
  keys
    .find((key) => key.includes(range))!
    .split("/")
    .at(-1)!;
const service = (name: string, spec: Service["spec"] = {}) =>
  named("Service", name, { type: "NodePort", ports: [{ port: 80 }], ...spec });

it.each<[string, KubeObject, (name: string, keys: string[]) => KubeObject]>([
  ["pod CIDR", named("Node", "slow"), (name) => named("Node", name)],
  [
    "cluster IP",
    service("slow"),
    (name, keys) => service(name, { type: "ClusterIP", clusterIP: claimed(keys, "serviceips") }),
  ],
  ["quota", named("ConfigMap", "slow"), (name) => named("ConfigMap", name)],
])("a create outlasts any number of lost races for a %s", async (_, object, rival) => {
  const { fast, slow, race } = await startRivals();
  await limitConfigMaps(fast);
  let losses = 0;
  race.before = async (keys) => losses < LOSSES && fast.create(rival(`fast${losses++}`, keys));
  await slow.create(object);
  expect(losses).toBe(LOSSES);
});

it("ends a race that outlasts the request", async () => {
  const { fast, slow, race, clock } = await startRivals();
  await limitConfigMaps(fast);
  let losses = 0;
  race.before = () => {
    clock.advance(10_000);
    return fast.create(named("ConfigMap", `fast${losses++}`));
  };
  await expect(slow.create(named("ConfigMap", "slow"))).rejects.toMatchObject({ code: "Conflict" });
});

it("does not repeat a precondition that can never hold", async () => {
  const fixture = await startPipeline();
  onTestFinished(() => fixture.stop());
  const at = { resource: RESOURCEQUOTAS as Resource, namespace: "default", name: "q" };
  const preconditions = [{ key: "/missing", target: "mod", result: "=", value: 1 }] as const;
  let decisions = 0;
  const write = new ObjectStore(fixture.store, fixture.cache).write(at, { isOverdue: () => false }, () => {
    if (++decisions > LOSSES) throw new Error("the write repeats forever");
    return { next: named("ResourceQuota", "q"), preconditions };
  });
  await expect(write).rejects.toMatchObject({ code: "Conflict" });
});

it("creates 200 Nodes at three servers at once, with a few transactions for each", async () => {
  const store = createMemoryStore();
  let transactions = 0;
  const counted: StoreClient = {
    ...store,
    txn: (request) => {
      transactions++;
      return store.txn(request);
    },
  };
  const servers = [await startPipeline(counted), await startPipeline(counted), await startPipeline(counted)];
  onTestFinished(async () => void (await Promise.all(servers.map((one) => one.stop()))));
  transactions = 0;
  const creates = Array.from({ length: 200 }, (_, i) => servers[i % 3]!.create(named("Node", `n${i}`)));
  const nodes = (await Promise.all(creates)) as Node[];
  expect(new Set(nodes.map(({ spec }) => spec?.podCIDR)).size).toBe(200);
  expect(transactions).toBeLessThanOrEqual(3 * 200);
});
