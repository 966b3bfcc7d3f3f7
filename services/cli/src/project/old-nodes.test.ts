import { type KubeObject, ULIMITS } from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { DEVICES, HOST_IP, NAME_LABEL, NETWORKS } from "@trireme/extensions";
import { expect, it } from "vitest";
import type { Progress } from "../progress.ts";
import { warnOfOldNodes } from "./old-nodes.ts";

const service = (name: string, annotations: Record<string, string>): KubeObject => ({
  metadata: { name: `${name}-published`, labels: { [NAME_LABEL]: name }, annotations },
});
const OBJECTS = [
  {
    metadata: { name: "db" },
    spec: { template: { metadata: { annotations: { [`${ULIMITS}db`]: "", [`${DEVICES}db`]: "" } } } },
  },
  service("web", { [NETWORKS]: "proxy", [HOST_IP]: "0.0.0.0" }),
  service("admin", { [HOST_IP]: "127.0.0.1" }),
];
const NEW = { metadata: { name: "new", annotations: { "trireme.dev/agent-level": "1" } } };
const OLD = { metadata: { name: "old" } };

async function warnings(objects: KubeObject[], items: KubeObject[]): Promise<string> {
  const notes: string[] = [];
  const client = { resource: () => ({ list: async () => ({ items }) }) } as unknown as ApiClient;
  const progress = { note: (text: string) => void notes.push(text) } as Progress;
  await warnOfOldNodes(client, objects, progress);
  return notes.join("\n");
}

it("names the old nodes and the keys that they ignore", async () => {
  expect(await warnings(OBJECTS, [NEW, OLD])).toContain(
    "on old ignores the ulimits of db, devices of db, shared networks of web, loopback ports of admin;",
  );
});

it("is silent if the nodes are new, or if the project needs nothing new", async () => {
  expect(await warnings(OBJECTS, [NEW])).toBe("");
  expect(await warnings([service("web", { [HOST_IP]: "0.0.0.0" })], [OLD])).toBe("");
});
