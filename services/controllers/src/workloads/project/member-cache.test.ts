import { JOBS, MEMBER_KINDS } from "@trireme/api";
import { expect, it } from "vitest";
import { FakeCluster } from "../../../testing/fake-api.ts";
import { MemberCache } from "./member-cache.ts";

function setUp() {
  const cluster = new FakeCluster();
  const requests: string[] = [];
  const cache = new MemberCache(cluster.context.caches, "shop", async ({ resource }) => {
    requests.push(resource);
    return cluster.list(resource);
  });
  return {
    cluster,
    cache,
    requests,
    put: (name: string) => cluster.put(JOBS, { metadata: { name, namespace: "shop" } }),
    names: async () => (await cache.list(MEMBER_KINDS)).map(({ metadata }) => metadata.name),
  };
}

it("lists again only the kinds that have changed", async () => {
  const { cluster, names, put, requests } = setUp();
  await names();
  requests.length = 0;
  put("migrate");
  cluster.deliver();
  expect(await names()).toEqual(["migrate"]);
  expect(await names()).toEqual(["migrate"]);
  expect(requests).toEqual(["jobs"]);
});

it("returns the writes of an earlier step although the informer lacks them", async () => {
  const { cache, names, put } = setUp();
  await names();
  put("migrate");
  cache.clear();
  expect(await names()).toEqual(["migrate"]);
});

it("drops an object that the informer has added and removed between two calls", async () => {
  const { cluster, names, put } = setUp();
  put("migrate");
  expect(await names()).toEqual(["migrate"]);
  cluster.remove(JOBS, "shop", "migrate");
  cluster.deliver();
  expect(await names()).toEqual([]);
});
