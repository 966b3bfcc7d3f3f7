import type { Pod } from "@trireme/api";
import type { Cri } from "@trireme/cri";
import { expect, it } from "vitest";
import { ROOT_ID } from "../model/labels.ts";
import { UserNamespaces } from "./user-namespaces.ts";

const pod: Pod = { metadata: { name: "p", uid: "u" }, spec: { hostUsers: false, containers: [] } };

function runtime(handlers: object[], obstacle?: string) {
  const sandboxes: object[] = [{ runtimeHandler: "", annotations: {} }];
  const cri = {
    status: async () => ({ handlers }),
    listPodSandbox: async () => [...sandboxes],
    podSandboxStatus: async (id: string) => sandboxes[Number(id)],
  } as unknown as Cri;
  const create = async (rootId?: number) => {
    sandboxes.push({ runtimeHandler: "", annotations: { [ROOT_ID]: String(rootId) } });
    return rootId!;
  };
  return { startAgent: () => new UserNamespaces(cri, async () => obstacle), create };
}

it("assigns distinct ranges, also concurrently and after a restart", async () => {
  const { create, startAgent } = runtime([{ name: "", features: { userNamespaces: true } }]);
  const first = startAgent();
  const second = startAgent();
  const ids = await Promise.all([first.withRange(pod, "", create), first.withRange(pod, "", create)]);
  ids.push(await second.withRange(pod, "", create));
  expect(ids.map((id) => id - ids[0])).toEqual([0, 65_536, 131_072]);
  expect(await second.rootIdOf(pod, "1")).toBe(ids[0]);
  await expect(second.rootIdOf(pod, "0")).rejects.toThrow("has no user namespace");
});

it("reserves a range while its sandbox is created, and releases it after a failure", async () => {
  const { create, startAgent } = runtime([{ name: "", features: { userNamespaces: true } }]);
  const users = startAgent();
  const slow = Promise.withResolvers<never>();
  const failed = users.withRange(pod, "", () => slow.promise);
  const second = await users.withRange(pod, "", create);
  slow.reject(new Error("failed"));
  await expect(failed).rejects.toThrow("failed");
  expect(await users.withRange(pod, "", create)).toBe(second - 65_536);
});

it.each([[[]], [[{ name: "" }, { name: "other", features: { userNamespaces: true } }]]])(
  "refuses a pod on the runtimes %j",
  async (handlers) => {
    const { create, startAgent } = runtime(handlers);
    await expect(startAgent().withRange(pod, "", create)).rejects.toThrow("does not support user namespaces");
  },
);

it("refuses a pod on a machine that lacks support, whatever the runtime reports", async () => {
  const { create, startAgent } = runtime([{ name: "", features: { userNamespaces: true } }], "an old kernel");
  await expect(startAgent().withRange(pod, "", create)).rejects.toThrow("user namespaces: an old kernel");
});
