import { HOSTNAME_LABEL, type PersistentVolume, type Pod, USED_BYTES } from "@trireme/api";
import { ManualClock } from "@trireme/base";
import type { Tenancy } from "@trireme/contracts";
import { silentLogger } from "@trireme/telemetry";
import { expect, it } from "vitest";
import { DiskBudgets } from "./disk-budgets.ts";

const MIB = 2 ** 20;
const shop: Tenancy = {
  project: "shop",
  account: "project-shop",
  budget: { disk: 100 * MIB },
  hasUserNamespaces: false,
};
const TENANTS: Record<string, Tenancy> = { shop, clone: shop, verify: { ...shop, account: "work-shop" } };

/** Takes mebibytes by `NAMESPACE/NAME`. A volume is named after its node, and the pod `done` has finished. */
async function enforce(volumeSizes: Record<string, number>, podSizes: Record<string, number>): Promise<string[]> {
  const volumes = Object.entries(volumeSizes).map(([key, size]): PersistentVolume => {
    const [namespace = "", node = ""] = key.split("/");
    const metadata = { name: key, labels: { [HOSTNAME_LABEL]: node }, annotations: { [USED_BYTES]: `${size * MIB}` } };
    return { metadata, spec: { claimRef: { namespace } }, status: { phase: "Bound" } };
  });
  const pods = Object.keys(podSizes).map((uid) => {
    const [namespace, name] = uid.split("/");
    const status = name === "done" ? { phase: "Succeeded" } : { containerStatuses: [{ state: { running: {} } }] };
    return {
      metadata: { namespace, name, uid, deletionTimestamp: name === "leaving" ? "later" : undefined },
      status,
    } as unknown as Pod;
  });
  const actions: string[] = [];
  const budgets = new DiskBudgets({
    node: "here",
    tenancyOf: (namespace) => TENANTS[namespace],
    pods: () => pods,
    volumes: () => volumes,
    standbyBytes: (name) => (name.endsWith("/leader") ? volumeSizes[name]! * MIB : undefined),
    measure: async (some) =>
      some.map((pod) => ({ pod, used: podSizes[pod.metadata.uid!]! * MIB, containers: new Map() })),
    evict: ({ metadata }) => actions.push(`evict ${metadata.uid}`),
    remove: async ({ metadata }) => void actions.push(`delete ${metadata.uid}`),
    clock: new ManualClock(),
    log: silentLogger,
  });
  await budgets.check();
  for (const pod of pods.filter(({ metadata }) => metadata.name !== "done")) {
    try {
      budgets.permit(pod);
    } catch (error) {
      expect(String(error)).toContain("project shop exceeds its disk budget of 100Mi");
      actions.push(`refuse ${pod.metadata.uid}`);
    }
  }
  return actions;
}

it.each<[string, Record<string, number>, Record<string, number>, string[]]>([
  ["a project within its budget", { "shop/here": 60, "shop/there": 90 }, { "shop/a": 40, "other/a": 500 }, []],
  ["the largest pods", { "shop/here": 60 }, { "shop/a": 1, "shop/b": 30, "shop/c": 20 }, ["evict shop/b"]],
  ["a finished pod", {}, { "shop/a": 30, "shop/done": 80 }, ["delete shop/done"]],
  ["a long grace period", {}, { "shop/leaving": 101 }, ["delete shop/leaving"]],
  ["full volumes", { "shop/here": 101 }, { "shop/a": 0, "shop/done": 1 }, ["evict shop/a", "refuse shop/a"]],
  ["the files of a clone", {}, { "shop/a": 70, "clone/a": 40 }, ["evict clone/a"]],
  [
    "the volumes of a clone",
    { "shop/here": 60, "clone/here": 60 },
    { "shop/a": 1, "clone/a": 1 },
    ["evict clone/a", "refuse clone/a"],
  ],
  ["a verification", { "shop/here": 60, "verify/here": 60 }, { "shop/a": 1, "verify/a": 1 }, []],
])("enforces the disk budget for %s", async (_, volumes, pods, expected) => {
  expect(await enforce(volumes, pods)).toEqual(expected);
});

it("counts the folder of a standby, whose volume is on the leader's node", async () => {
  expect(await enforce({ "shop/leader": 101 }, { "shop/db": 0 })).toContain("evict shop/db");
});
