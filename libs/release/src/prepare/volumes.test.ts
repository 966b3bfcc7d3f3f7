/** Goal: a release gets the volumes that its file names, and no others. Method: record the writes to a fake API. */
import { HOSTNAME_LABEL, type PersistentVolumeClaim } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { Conversion, Storage } from "@trireme/compose";
import {
  BACKUP_FOLDER,
  ENFORCE_LABEL,
  EXCLUSIVE_FOLDER,
  PART_OF_LABEL,
  READ_ONLY_FOLDER,
  VOLUME_ANNOTATIONS,
} from "@trireme/contracts";
import { expect, it } from "vitest";
import { type Stored, type Write, fakeApi, node } from "../../testing/fake-api.ts";
import { mounting, objectOf } from "../../testing/projects.ts";
import { writtenFolders } from "./folder-owners.ts";
import { readStorage, storageOfCopy } from "./storage.ts";
import { createVolumes, nestedFolders } from "./volumes.ts";

const { folder: FOLDER, mounts: MOUNTS, source: SOURCE } = VOLUME_ANNOTATIONS;
const CLAIM_SPEC = { volumeName: "pv", accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
const claim = (annotations = {}) => objectOf("PersistentVolumeClaim", "files", CLAIM_SPEC, { annotations });
const claimRef = { apiVersion: "v1", kind: "PersistentVolumeClaim", namespace: "shop", name: "files" };

function projectWith(volume: object, objects = [objectOf("Service", "files"), claim()]): Conversion {
  return { name: "shop", objects, volumes: [{ claim: "files", ...volume }] } as unknown as Conversion;
}

const isReview = ({ resource }: Write): boolean => resource === "selfsubjectaccessreviews";
const allowing = (allowed: boolean) => (write: Write) => (isReview(write) ? { status: { allowed } } : write.body);

async function create(
  conversion: Conversion,
  stored: Stored = {},
  respond: (write: Write) => unknown = allowing(true),
) {
  const { api, writes } = fakeApi(stored, respond);
  const notes: string[] = [];
  const readOnly = await createVolumes(
    api,
    { version: conversion, conversion },
    async () => {},
    (text) => notes.push(text),
  );
  return { bodies: writes.flatMap((one) => (isReview(one) ? [] : [one.body])), notes, readOnly };
}

it("gives a new folder a volume that is kept, and that only its claim can bind", async () => {
  const spec = { accessModes: ["ReadWriteOnce"], capacity: { storage: "1Gi" }, claimRef };
  const shared = { ...spec, persistentVolumeReclaimPolicy: "Retain" };
  const local = await create(projectWith({ folder: { isNew: true, path: "/a" } }));
  expect(local.bodies).toEqual([
    { metadata: { name: "pv", labels: { [PART_OF_LABEL]: "shop" } }, spec: { ...shared, hostPath: { path: "/a" } } },
  ]);
  const folder = { isNew: true, isBorrowed: true, path: "/a", node: "b" };
  const matchExpressions = [{ key: HOSTNAME_LABEL, operator: "In", values: ["b"] }];
  expect((await create(projectWith({ folder, isReadOnly: true }))).bodies).toMatchObject([
    {
      metadata: { labels: { [HOSTNAME_LABEL]: "b" }, annotations: { [READ_ONLY_FOLDER]: "true" } },
      spec: {
        hostPath: { type: "Directory" },
        nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } },
      },
    },
  ]);
});

it("frees the volume of an earlier claim for the same folder, but hides no other error", async () => {
  const after = (code: "AlreadyExists" | "Forbidden") =>
    create(projectWith({ folder: { isNew: true, path: "/a" } }), {}, ({ verb }) => {
      if (verb === "create") throw new TriremeError(code, "refused");
    });
  expect((await after("AlreadyExists")).bodies[1]).toEqual({
    metadata: { annotations: { [EXCLUSIVE_FOLDER]: null, [READ_ONLY_FOLDER]: null } },
    spec: { claimRef: { uid: null, resourceVersion: null } },
  });
  await expect(after("Forbidden")).rejects.toThrow("refused");
});

const folderAt = (path: string) => ({ metadata: { name: path }, spec: { hostPath: { path }, claimRef } });

it("makes a folder read-only at once, or after the release that replaces its writer", async () => {
  const reading = projectWith({ folder: { path: "/a" }, isReadOnly: true });
  const stored = { persistentvolumes: [folderAt("/a")] };
  const patch = { metadata: { annotations: { [READ_ONLY_FOLDER]: "true" } } };
  expect(await create(reading, stored)).toEqual({ bodies: [patch], notes: [], readOnly: [] });
  const deployments = [objectOf("Deployment", "web", { template: { spec: mounting("files") } })];
  const notes = ["/a stays writable until web mounts it read-only"];
  // The writer stays if the release fails, and so the folder must stay in the backups.
  const bodies = [{ metadata: { annotations: { [BACKUP_FOLDER]: "true" }, labels: {} } }];
  expect(await create(reading, { ...stored, deployments })).toEqual({ bodies, notes, readOnly: ["/a"] });
});

it.each([
  ["baseline", true, 1],
  ["baseline", false, 0],
  ["privileged", true, 0],
  [undefined, true, 0],
])("warns of nested folders at the level %s, if one is new: %s", async (level, isNew, count) => {
  const namespaces = [{ metadata: { name: "shop", labels: { [ENFORCE_LABEL]: level } } }];
  const stored = { namespaces, persistentvolumes: ["/a", "/a/b"].map(folderAt) };
  const { notes } = await create(projectWith({ folder: { isNew, path: "/c" } }), stored);
  expect(notes).toEqual(Array(count).fill(expect.stringContaining("warning: the project mounts /a and /a/b")));
  expect(nestedFolders(["/a", "/ab"])).toEqual([]);
});

it.each([
  ["Bound", true, [{ uid: "1" }]],
  ["Released", true, [claimRef]],
  ["Released", false, []],
])("the claim of an NFS volume that is %s, if the caller may create volumes: %s", async (phase, allowed, expected) => {
  const nfs = { metadata: { name: "pv" }, spec: { claimRef } };
  const stored = { persistentvolumes: [{ ...nfs, spec: { claimRef: { uid: "1" } }, status: { phase } }] };
  const { bodies } = await create(projectWith({ nfs }), stored, allowing(allowed));
  expect(bodies).toMatchObject(expected.map((one) => ({ spec: { claimRef: one } })));
});

it.each<[object, string, string[]]>([
  [{ folder: { path: "/shop/a" }, isReadOnly: false }, "bind:./a", ["./a"]],
  [{ folder: { path: "/a:.b" }, isReadOnly: false }, "bind:/a:.b", ["/a:.b"]],
  [{ folder: { path: "/a" }, isReadOnly: true }, "", []],
  [{ folder: { path: "/a" } }, "", []],
  [{ folder: { path: "/a", isBorrowed: true }, isReadOnly: false }, "", []],
  [{ folder: { path: "/a" }, isReadOnly: false, claim: "skipped" }, "", []],
  [{ isReadOnly: false }, "", []],
])("counts only a project's own written folders, and names them as its file does: %j", (volume, source, labels) => {
  const project = projectWith(volume, [objectOf("Service", "files"), claim({ [SOURCE]: source })]);
  expect(writtenFolders(project).map(({ label }) => label)).toEqual(labels);
});

it.each<[object, Stored, boolean, Partial<Storage>]>([
  [{}, { nodes: [node("a")] }, true, { hasOneNode: true, canMountNfs: false, shared: undefined }],
  [{ nfs: {} }, { nodes: [node("a"), node("b")] }, true, { hasOneNode: false, canMountNfs: true }],
  [{ nfs: {} }, { nodes: "Forbidden" }, false, { hasOneNode: false, canMountNfs: false }],
  [{ origin: { dockerVolume: "a" } }, {}, false, { shared: [] }],
  [{ origin: { dockerVolume: "a" } }, { pods: "Forbidden" }, true, { shared: undefined }],
  [{ origin: {} }, { persistentvolumes: "Forbidden" }, true, { shared: undefined, folders: [] }],
])("reads what the volume %j needs, within the caller's rights: %#", async (volume, stored, allowed, expected) => {
  const members = [claim(), objectOf("CronJob", "report")];
  const { api } = fakeApi(stored, allowing(allowed));
  const storage = await readStorage(api, projectWith(volume), { claims: [], members }, undefined);
  expect(storage).toMatchObject({ ...expected, workloads: [members[1]] });
});

it("gives a copy no folder, shared volume, NFS export or storage class", () => {
  const withClass = (annotations: object) =>
    ({ ...claim(annotations), spec: { storageClassName: "fast" } }) as PersistentVolumeClaim;
  const marks = [{}, { [FOLDER]: "/a", [MOUNTS]: "web:/a" }, { [FOLDER]: "/a" }];
  const storage = { claims: marks.map(withClass), machine: {}, shared: [{}], folders: [{}], canMountNfs: true };
  expect(storageOfCopy(storage as unknown as Storage)).toEqual({
    claims: marks.slice(0, 2).map((one) => ({ ...claim(one), spec: {} })),
    shared: [],
    folders: [],
    canMountNfs: false,
  });
});
