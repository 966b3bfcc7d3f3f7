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

/** Removes a node whose record and Node object are gone already, and which has these pods. */
function removeAgain(force: boolean, ...pods: object[]) {
  const items: Record<string, object[]> = { pods, persistentvolumes: [SHARED_DISK] };
  const missing = (name: string) => Promise.reject(new TriremeError("NotFound", name));
  const resource = ({ resource: kind }: { resource: string }) => {
    return { get: missing, patch: missing, delete: missing, list: async () => ({ items: items[kind] ?? [] }) };
  };
  return removeNode({ client: { resource } } as unknown as Access, "lost", force, { note() {} } as unknown as Progress);
}

it.each([true, false])("reports a pod that an earlier removal has kept (force: %s)", async (force) => {
  expect(await removeAgain(force, WRITER)).toEqual([WRITER]);
});

it("does not find a node of which nothing is left", async () => {
  await expect(removeAgain(true)).rejects.toThrow('the cluster has no node "lost"');
});
