import { REPLICATED_CLAIM } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { expect, it } from "vitest";
import { podsToDrain } from "./drain.ts";

const podOf = (name: string, annotations = {}) => ({
  metadata: {
    name: `${name}-0`,
    namespace: "shop",
    annotations,
    ownerReferences: [{ kind: "StatefulSet", name, controller: true }],
  },
  spec: { containers: [], volumes: [{ name: "compose-tools", emptyDir: {} }] },
});

it("needs a flag for the emptyDirs of any pod but a member of a database", async () => {
  const items = [podOf("cache"), podOf("db", { [REPLICATED_CLAIM]: "data" })];
  const client = { resource: () => ({ list: () => Promise.resolve({ items }) }) } as unknown as ApiClient;
  const { pods, refusals } = await podsToDrain(client, "node1", {});
  expect(pods).toHaveLength(2);
  expect(refusals).toEqual([expect.stringMatching(/--delete-emptydir-data.*: shop\/cache-0$/)]);
});
