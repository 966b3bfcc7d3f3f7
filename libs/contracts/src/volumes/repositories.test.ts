import { HOSTNAME_LABEL, RESTORED_FROM, VOLUME_NAMESPACE } from "@trireme/api";
import { expect, it } from "vitest";
import { backupOwnerOf, backupReaderName, mayRestoreFrom, ownersOnNode, ownsSnapshot } from "./repositories.ts";

const OLD = "2026-01-01T00:00:00Z";
const NEW = "2026-02-01T00:00:00Z";
const namespace =
  (annotations = {}) =>
  () => ({ metadata: { name: "shop", uid: "new", creationTimestamp: NEW, annotations } });
const volume = {
  metadata: {
    name: "pv",
    creationTimestamp: OLD,
    labels: { [HOSTNAME_LABEL]: "a" },
    annotations: { [VOLUME_NAMESPACE]: "old" },
  },
  spec: { claimRef: { namespace: "shop", name: "db", uid: "claim" } },
};

it("a released volume gives its node no access to the next claim of its name", () => {
  expect(ownersOnNode("a", [volume], namespace())).toHaveLength(1);
  expect(ownersOnNode("b", [volume], namespace())).toEqual([]);
  expect(ownersOnNode("a", [{ ...volume, status: { phase: "Released" } }], namespace())).toEqual([]);
});

it("an earlier project's snapshots are owned only after an undo", () => {
  for (const snapshot of [
    { at: Date.parse(OLD), tags: [] },
    { at: Date.parse(NEW), tags: ["project=old"] },
  ]) {
    expect(ownsSnapshot(backupOwnerOf(volume, namespace())!, snapshot)).toBe(false);
    expect(ownsSnapshot(backupOwnerOf(volume, namespace({ [RESTORED_FROM]: "old" }))!, snapshot)).toBe(true);
  }
});

it("a reader of backups gets those of one claim, and only of its own project", () => {
  const claimRef = { ...volume.spec.claimRef, name: backupReaderName("db", "1") };
  const owner = backupOwnerOf({ ...volume, spec: { claimRef } }, namespace())!;
  const paths = ["shop/db/new", "shop/db/old", "shop/web/new", "blog/db/new"];
  expect(paths.filter((path) => mayRestoreFrom(owner, path))).toEqual(["shop/db/new"]);
  expect(owner.granted).toBeUndefined();
});
