import * as api from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { expect, it } from "vitest";
import { diagnose } from "./diagnose.ts";
import type { Diagnosis } from "./diagnosis.ts";
import { gatherFacts } from "./facts.ts";

const HOUR_MS = 3600_000;

function node(name: string, status: string, spec = {}): object {
  const metadata = { name, labels: { [api.HOSTNAME_LABEL]: name } };
  return { metadata, spec, status: { conditions: [{ type: "Ready", status }] } };
}

const OTHERS = [node("node1", "True", { unschedulable: true }), node("node3", "True")];
const SET = {
  metadata: { name: "db", namespace: "shop", uid: "set" },
  spec: { updateStrategy: { type: "RollingUpdate" } },
  status: { replicas: 1, updateRevision: "db-1" },
};

/** Returns the chain of messages and the commands for a database whose volume is on node2. */
async function explain(
  nodes: object[] | undefined,
  snapshots: api.ListedSnapshot[],
  nodeName?: string,
  check?: api.VolumeData["check"],
) {
  const pod = {
    metadata: {
      name: "db-0",
      namespace: "shop",
      labels: { "controller-revision-hash": "db-1" },
      ownerReferences: [{ uid: "set", controller: true }],
      ...(nodeName && { deletionTimestamp: new Date(0).toISOString() }),
    },
    spec: { nodeName, containers: [], volumes: [{ name: "v", persistentVolumeClaim: { claimName: "data" } }] },
  };
  const claim = {
    metadata: { name: "data", namespace: "shop" },
    spec: { volumeName: "pv" },
    status: { phase: "Bound" },
  };
  const volume = {
    metadata: {
      name: "pv",
      labels: { [api.HOSTNAME_LABEL]: "node2" },
    },
    spec: { local: { path: "/disk/pv" } },
    status: { data: { copies: { snapshots }, check } },
  };
  const other = {
    metadata: { ...volume.metadata, name: "other" },
    spec: { claimRef: { namespace: "blog", name: "uploads" } },
    status: { ...volume.status, phase: "Bound" },
  };
  const lists = new Map<unknown, object[] | undefined>([
    [api.PODS, [pod]],
    [api.PERSISTENTVOLUMECLAIMS, [claim]],
    [api.PERSISTENTVOLUMES, [volume, other]],
    [api.NODES, nodes],
  ]);
  const list = async (resource: api.Resource): Promise<api.KubeObject[]> => {
    if (nodes === undefined && !resource.namespaced) throw new TriremeError("Forbidden", "forbidden");
    return (lists.get(resource) ?? []) as api.KubeObject[];
  };
  const flatten = (one: Diagnosis): Diagnosis[] => [one, ...one.causes.flatMap(flatten)];
  const chain = flatten(diagnose(await gatherFacts(list, "shop", 5 * HOUR_MS), api.STATEFULSETS, SET));
  return {
    text: chain.map(({ object, message, details }) => [`${object} ${message}`, ...details].join("\n")).join("\n"),
    commands: chain.toReversed().flatMap(({ fixes }) => fixes.map(({ command }) => command)),
  };
}

const BACKUP = [{ id: "0a1b2c3d", at: 0 }];

it("names the volume on a node that is down, the age of its backup, and the command that restores it", async () => {
  const { text, commands } = await explain([...OTHERS, node("node2", "Unknown")], BACKUP, "node2");
  expect(text).toContain("statefulset/db has 0 of 1 pods ready");
  expect(text).toContain("persistentvolumeclaim/data is stuck on node2, which is not ready\nits last backup is 5h old");
  expect(commands).toEqual(["tri doctor", "tri local start node2", "tri node recover node2"]);
  expect(text).toContain("also on node2: blog/uploads");
});

it("names the backup that a recovery restores, and not one that is dated in the future", async () => {
  const { text } = await explain(OTHERS, [{ id: "future", at: Date.UTC(2100, 0) }, ...BACKUP]);
  expect(text).toContain("its last backup is 5h old");
});

it("proposes only the restore once the node has been removed", async () => {
  const { text, commands } = await explain(OTHERS, BACKUP);
  expect(text).toContain("is stuck on node2, which has been removed");
  expect(commands).toEqual(["tri node recover node2"]);
});

it("does not propose to remove the node that has the only copy", async () => {
  const { text, commands } = await explain([...OTHERS, node("node2", "Unknown")], [], "node2");
  expect(text).toContain("it has no backup, so its only copy is on the disk of node2: /disk/pv");
  expect(commands).toEqual(["tri doctor", "tri local start node2", "tri backup enable"]);
});

it("names the volume for a user who cannot read nodes", async () => {
  expect((await explain(undefined, BACKUP, "node2")).text).toContain("node2 may be down, with the volumes data");
});

it("proposes no restore while a newer folder waits for the reports of other nodes", async () => {
  const newer = [{ node: "node3", epoch: 1 }];
  const { text, commands } = await explain(OTHERS, BACKUP, undefined, {
    phase: "Waiting",
    waitingFor: ["node1"],
    newer,
  });
  expect(text).toContain("waiting for node1 to report newer data; node3 reported some already");
  expect(commands).toEqual([]);
});
