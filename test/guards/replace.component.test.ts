/**
 * Goal: `cluster add --replace` removes only a lost machine, prompts before it discards data, and can be repeated.
 * Method: the commands that it sends to a server run in this process. The test joins the new machine by its objects.
 */
import { writeFileSync } from "node:fs";
import {
  CONFIGMAPS,
  HOSTNAME_LABEL,
  HOST_LABEL,
  type KubeObject,
  NAMESPACES,
  NODES,
  PERSISTENTVOLUMECLAIMS,
  PERSISTENTVOLUMES,
  type PersistentVolume,
} from "@trireme/api";
import { hostRecordName } from "@trireme/pki";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { type OpenCluster, readMembers } from "../../services/cli/src/admin/cluster/inventory.ts";
import { finishReplacement, planReplacement, removeLost } from "../../services/cli/src/admin/cluster/replace.ts";
import type { Session } from "../../services/cli/src/admin/cluster/session.ts";
import { run, startCluster } from "./cluster.ts";

const { client, enter, stop } = await startCluster();
afterAll(stop);
beforeAll(() => enter("replace"));

const nodes = client.resource<KubeObject>(NODES);
const records = client.resource<KubeObject>(CONFIGMAPS, "kube-system");
/** The facts of the machines that respond to ssh, by destination. */
const responding = new Map<string, string>();

async function runOnServer(script: string): Promise<string> {
  const [, input = "", command = ""] = /^(?:printf %s '([^']*)' \| )?(tri .*)$/m.exec(script)!;
  writeFileSync("input.yaml", input);
  const line = command.replaceAll("'", "").replace(/ --data-dir=\S+/, "");
  const output = await run(line.replace("-f -", "-f input.yaml")).catch(({ cause }: Error) => Promise.reject(cause));
  // The progress precedes the JSON.
  return output.slice(output.indexOf("{"));
}

const session = {
  progress: { step: (_: string, work: () => unknown) => work() },
  connect: (destination: string) => ({
    connect: async () => destination === "server" || responding.has(destination) || Promise.reject(new Error("down")),
    run: async (script: string) => (destination === "server" ? runOnServer(script) : responding.get(destination)),
  }),
} as unknown as Session;
const server = session.connect("server");
const refuse = (consequence: string): Promise<void> => Promise.reject(new Error(consequence));

async function join(name: string, labels = {}): Promise<void> {
  const metadata = { name: hostRecordName(name), labels: { [HOST_LABEL]: "node" } };
  await records.create({ metadata, data: { role: "node", address: "192.0.2.1" } } as KubeObject);
  await nodes.create({ metadata: { name, labels } });
}

async function plan(name: string) {
  const cluster = { server: { destination: "server", facts: { caHash: "ca" } }, members: await readMembers(server) };
  return planReplacement(session, cluster as unknown as OpenCluster, name, { destination: "new", role: "server" });
}

it("refuses a machine that responds, is ready, or is unknown", async () => {
  await join("node2");
  responding.set("root@192.0.2.1", 'host={"name":"node2"}\nca=ca');
  await expect(plan("node2")).rejects.toThrow("responds to ssh");
  responding.clear();
  const status = { conditions: [{ type: "Ready", status: "True" }] };
  await nodes.patch("node2", { type: "merge", subresource: "status", body: { status } });
  await expect(plan("node2")).rejects.toThrow("is ready");
  await expect(plan("typo")).rejects.toThrow('has no machine "typo"');
});

it("discards data only after a confirmation, and reports a volume that it cannot restore", async () => {
  await join("lost");
  await client.resource(NAMESPACES).create({ metadata: { name: "shop" } });
  const volumes = client.resource<PersistentVolume>(PERSISTENTVOLUMES);
  const accessModes = ["ReadWriteOnce"];
  const storage = { storage: "1Gi" };
  const nodeSelectorTerms = [{ matchExpressions: [{ key: HOSTNAME_LABEL, operator: "In", values: ["lost"] }] }];
  await volumes.create({
    metadata: { name: "db", labels: { [HOSTNAME_LABEL]: "lost" } },
    spec: {
      accessModes,
      capacity: storage,
      hostPath: { path: "/db" },
      nodeAffinity: { required: { nodeSelectorTerms } },
    },
  });
  const spec = { accessModes, resources: { requests: storage }, storageClassName: "", volumeName: "db" };
  await client.resource(PERSISTENTVOLUMECLAIMS, "shop").create({ metadata: { name: "db" }, spec } as KubeObject);
  await vi.waitFor(async () => expect((await volumes.get("db")).status?.phase).toBe("Bound"), { timeout: 30_000 });

  const replacement = await plan("lost");
  await expect(removeLost(session, server, replacement, refuse)).rejects.toThrow("shop/db stay down");
  await nodes.get("lost");
  expect(await removeLost(session, server, replacement, async () => {})).toMatchObject([{ place: "shop/db" }]);
  await expect(nodes.get("lost")).rejects.toThrow("not found");

  // The command is repeated after the new machine has joined under the same name.
  await join("lost");
  expect(await removeLost(session, server, await plan("lost"), refuse)).toMatchObject([{ place: "shop/db" }]);
});

it("keeps role and labels across interruptions, and does not remove a successor of the same name", async () => {
  await join("rebuilt", { disk: "ssd", "topology.kubernetes.io/zone": "a" });
  expect(await removeLost(session, server, await plan("rebuilt"), refuse)).toEqual([]);
  await expect(nodes.get("rebuilt")).rejects.toThrow("not found");
  expect((await plan("rebuilt")).target.role).toBe("node");

  await join("rebuilt");
  const repeated = await plan("rebuilt");
  await removeLost(session, server, repeated, refuse);
  await finishReplacement(session, server, repeated, "rebuilt");
  expect((await nodes.get("rebuilt")).metadata.labels).toEqual({ disk: "ssd" });
  await expect(records.get("trireme-replacing-rebuilt")).rejects.toThrow("not found");
});
