import { REPLICATED_CLAIM } from "@trireme/contracts";
import { expect, it } from "vitest";
import type { OpenCluster } from "./inventory.ts";
import { finishReplacement, planReplacement } from "./replace.ts";
import type { Session } from "./session.ts";

function volume(namespace: string, ...nodes: string[]): object {
  const standbys = { members: nodes.map((node) => ({ node })) };
  return { spec: { claimRef: { namespace, name: "data" } }, status: { data: { copies: { standbys } } } };
}

function database(namespace: string, readyReplicas: number): object {
  const template = { metadata: { annotations: { [REPLICATED_CLAIM]: "data" } } };
  return { metadata: { namespace, name: "db" }, spec: { replicas: 3, template }, status: { readyReplicas } };
}

it("waits only for the databases that the lost machine has left without a member", { timeout: 60_000 }, async () => {
  const volumes = [volume("shop", "a", "b", "lost"), volume("wiki", "a", "b", ""), volume("broken", "a", "b", "c")];
  const readings = [2, 3].map((ready) => [database("shop", ready), database("wiki", 3), database("broken", 0)]);
  const itemsFor = (script: string): unknown => {
    if (script.includes("persistentvolumes")) return volumes;
    if (script.includes("noderecoveries")) return [{ spec: { node: "lost" } }];
    return script.includes("statefulsets") ? readings.shift() : [];
  };
  const session = {
    progress: { step: (_: string, work: () => unknown) => work() },
    connect: () => ({ run: async (script: string) => JSON.stringify({ items: itemsFor(script) }) }),
  } as unknown as Session;
  const cluster = { server: { destination: "a" }, members: [] } as unknown as OpenCluster;
  const replacement = await planReplacement(session, cluster, "lost", { destination: "new", role: "node" });
  expect(replacement.legacy.databases).toEqual(["shop/data", "wiki/data"]);
  expect(await finishReplacement(session, session.connect("a"), replacement, "new")).toEqual([]);
  expect(readings).toEqual([]);
});
