/** Goal: only the supervisors, the agent and containerd are root, and each other process can open only its own files. */
import { readFileSync } from "node:fs";
import { dirname } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { CLUSTER, applyText, ensureCluster, freshNamespace, leaveNamespace } from "../cluster.ts";
import { eventually, must } from "../process.ts";
import { expectLeastPrivilege } from "./privileges.ts";

const NS = "privileges";
/** The relay runs only while it has a port. */
const RELAYED = `
apiVersion: v1
kind: Service
metadata: { name: relayed, namespace: ${NS}, annotations: { trireme.dev/ipv6-ports: "80" } }
spec: { type: NodePort, selector: { app: none }, ports: [{ port: 80 }] }
`;

const sh = (script: string): Promise<string> => must("sh", ["-c", script]);

beforeAll(async () => {
  await ensureCluster();
  await freshNamespace(NS);
  await applyText(RELAYED);
});

afterAll(() => leaveNamespace(NS));

it("runs each process as a user of its own, which can open no other keys, store files or sockets", async () => {
  const { servers, nodes } = await ensureCluster();
  const hosts = dirname(dirname(dirname(nodes[0]!.criSocket)));
  expect(await expectLeastPrivilege(sh, `/var/lib/trireme/${CLUSTER}`)).toEqual(["balancer"]);
  for (const { name } of servers) {
    expect(await expectLeastPrivilege(sh, `${hosts}/${name}`)).toEqual(["control", "nats", "store"]);
  }
  for (const { name } of nodes) {
    await eventually(`the relay of ${name} serves the node port`, async () => {
      expect(await expectLeastPrivilege(sh, `${hosts}/${name}`)).toEqual(expect.arrayContaining(["dns", "relay"]));
    });
  }
});

it("keeps no mount of a pod or a namespace busy", async () => {
  const { pids } = (await ensureCluster()).nodes[0]!;
  expect(readFileSync(`/proc/${pids.dns}/mountinfo`, "utf8")).not.toMatch(/\/run\/(netns|containerd)/);
});
