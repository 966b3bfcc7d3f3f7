import { SECRETS, type Secret } from "@trireme/api";
import { expect, it, vi } from "vitest";
import { FakeCluster } from "../../testing/fake-api.ts";
import { readSecret } from "./secrets.ts";

it("reads a Secret once for each change", async () => {
  const cluster = new FakeCluster();
  const requests = vi.spyOn(cluster.context.client, "resource");
  const read = async () => (await readSecret(cluster.context, "shop", "tls"))?.data?.["key"];
  expect(await read()).toBeUndefined();
  for (const key of ["YQ==", "Yg=="]) {
    cluster.put(SECRETS, { metadata: { namespace: "shop", name: "tls" }, data: { key } } as Secret);
    cluster.deliver();
    expect([await read(), await read()]).toEqual([key, key]);
  }
  expect(requests).toHaveBeenCalledTimes(2);
});

it("returns undefined for a deleted Secret that is still cached", async () => {
  const cluster = new FakeCluster();
  cluster.put(SECRETS, { metadata: { namespace: "shop", name: "tls" } });
  cluster.deliver();
  cluster.remove(SECRETS, "shop", "tls");
  expect(await readSecret(cluster.context, "shop", "tls")).toBeUndefined();
});
