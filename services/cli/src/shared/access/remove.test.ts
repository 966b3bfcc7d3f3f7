import { HOSTNAME_LABEL, READ_ONLY_FOLDER } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { expect, it } from "vitest";
import type { Progress } from "../progress.ts";
import type { Access } from "./access.ts";
import { removeNode } from "./remove.ts";

const WRITER = {
  metadata: { name: "db-0", namespace: "shop" },
  spec: { nodeName: "lost", containers: [], volumes: [{ name: "data", persistentVolumeClaim: { claimName: "data" } }] },
};

const SHARED_DISK = {
  metadata: { name: "disk" },
  spec: { accessModes: ["ReadWriteOnce"], nfs: {}, claimRef: { namespace: "shop", name: "data" } },
  status: { phase: "Bound" },
};

/** Removes a node whose record and Node object are gone already. */
function removeAgain(force: boolean, pods: object[], volume: object = SHARED_DISK) {
  const items: Record<string, object[]> = {
    pods,
    persistentvolumes: [volume],
    nodes: [{ metadata: { name: "other" } }],
  };
  const missing = (name: string) => Promise.reject(new TriremeError("NotFound", name));
  const resource = ({ resource: kind }: { resource: string }) => {
    return { get: missing, patch: missing, delete: missing, list: async () => ({ items: items[kind] ?? [] }) };
  };
  return removeNode({ client: { resource } } as unknown as Access, "lost", force, { note() {} } as unknown as Progress);
}

it.each([true, false])("reports a pod that an earlier removal has kept (force: %s)", async (force) => {
  expect(await removeAgain(force, [WRITER])).toEqual([WRITER]);
});

const OWN_DISK = {
  metadata: { name: "disk", labels: { [HOSTNAME_LABEL]: "lost" } },
  spec: { hostPath: { path: "/data" }, nodeAffinity: {}, claimRef: SHARED_DISK.spec.claimRef },
  status: { phase: "Bound" },
};

it("gives up the volume of a machine that cannot be drained only with --force", async () => {
  await expect(removeAgain(false, [WRITER], OWN_DISK)).rejects.toThrow("it has the data of: shop/data");
  expect(await removeAgain(true, [WRITER], OWN_DISK)).toEqual([]);
});

function withStandbys(home: string, ...members: object[]) {
  const metadata = { name: "disk", labels: { [HOSTNAME_LABEL]: home } };
  return { ...OWN_DISK, metadata, status: { phase: "Bound", data: { copies: { standbys: { members } } } } };
}

it.each([
  ["a standby that has never caught up", withStandbys("lost", { node: "other" })],
  ["a standby on a removed node", withStandbys("lost", { node: "removed", hasCopy: true })],
  ["a primary on a removed node", withStandbys("removed", { node: "lost", hasCopy: true })],
])("does not count on %s", async (_, volume) => {
  await expect(removeAgain(false, [WRITER], volume)).rejects.toThrow("it has the data of: shop/data");
});

it.each([
  ["a read-only folder", { metadata: { ...OWN_DISK.metadata, annotations: { [READ_ONLY_FOLDER]: "true" } } }],
  ["a primary whose standby has the data", withStandbys("lost", { node: "other", hasCopy: true })],
  ["a standby whose primary is elsewhere", withStandbys("other", { node: "lost", hasCopy: true })],
])("needs no --force for %s", async (_, change) => {
  expect(await removeAgain(false, [WRITER], { ...OWN_DISK, ...change })).toEqual([]);
});

it("does not find a node of which nothing is left", async () => {
  await expect(removeAgain(true, [])).rejects.toThrow('the cluster has no node "lost"');
});
