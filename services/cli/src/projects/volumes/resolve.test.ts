import { type KubeObject, VOLUME_ANNOTATIONS } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { expect, it } from "vitest";
import { claimNamed, createClaim } from "./resolve.ts";
import { describeSnapshots, movedClaims } from "./restore.ts";

const SET = {
  metadata: { name: "db" },
  spec: { template: { spec: { containers: [] } }, volumeClaimTemplates: [{ metadata: { name: "data" } }] },
} as KubeObject;

it("resolves a StatefulSet to its own claim, but not to those of several replicas", () => {
  expect(claimNamed("db", ["data-web-0", "data-db-10"], [SET])).toBe("data-db-10");
  expect(() => claimNamed("db", ["data-db-0", "data-db-1"], [SET])).toThrow("several volumes");
});

/** Returns the objects that are created for the claim `data`, which the compose file defines as `spec`. */
async function created(hasNamespace: boolean, spec?: object, size?: string): Promise<object[]> {
  const written: object[] = [];
  const api = {
    get: async () => (hasNamespace ? {} : Promise.reject(new TriremeError("NotFound", "absent"))),
    create: async (object: object) => written.push(object),
  };
  const objects = [
    { kind: "Service", metadata: { name: "data" }, spec: { volumeName: "wrong" } },
    { kind: "PersistentVolumeClaim", metadata: { name: spec ? "data" : "other" }, spec: spec ?? { volumeName: "pv" } },
  ];
  await createClaim({ client: { resource: () => api }, namespace: "shop", name: "data", objects } as never, size);
  return written;
}

const sized = (storage: string) => ({ resources: { requests: { storage } } });

it("creates a claim with the given size, else with that of the compose file, else with 10Gi", async () => {
  const defined = { ...sized("2Gi"), storageClassName: "fast" };
  expect(await created(true, defined, "1Gi")).toMatchObject([{ spec: { ...defined, ...sized("1Gi") } }]);
  expect(await created(true, defined)).toMatchObject([{ spec: defined }]);
  expect(await created(false)).toMatchObject([
    { metadata: { name: "shop" } },
    { metadata: { name: "data" }, spec: { accessModes: ["ReadWriteOnce"], ...sized("10Gi") } },
  ]);
});

it("creates no claim for an NFS export", async () => {
  await expect(created(true, { volumeName: "nfs" })).rejects.toThrow("is an NFS export");
});

it("moves the claims that a pod mounts together, and begins with one that is no folder", () => {
  const volumes = ["site", "data", "logs"].map((claimName) => ({ persistentVolumeClaim: { claimName } }));
  const objects = [{ metadata: { name: "web" }, spec: { template: { spec: { volumes, containers: [] } } } }];
  const folder = { metadata: { name: "site", annotations: { [VOLUME_ANNOTATIONS.folder]: "/site" } } };
  const claims = [folder, { metadata: { name: "data" } }];
  expect(movedClaims({ claims, objects } as never)).toEqual(["data", "site", "logs"]);
});

it("lists the snapshots of all claims, newest first", () => {
  const claims = [
    { metadata: { name: "data" }, spec: {}, status: { data: { snapshots: [{ id: "a1", at: 1000 }] } } },
    { metadata: { name: "logs" }, spec: {}, status: { data: { snapshots: [{ id: "b2", at: 2000, bytes: 5 }] } } },
  ];
  expect(describeSnapshots([], 0)).toBe("no snapshots found\n");
  expect(describeSnapshots(claims, 9000).replaceAll(/ +/g, " ").split("\n")).toEqual([
    "SNAPSHOT VOLUME TIME AGE SIZE",
    "b2 logs 1970-01-01T00:00:02Z 7s 5 B",
    "a1 data 1970-01-01T00:00:01Z 8s unknown",
    "",
  ]);
});
