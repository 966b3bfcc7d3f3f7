import type { PersistentVolume } from "@trireme/api";
import { expect, it } from "vitest";
import {
  CLUSTER_SAVED,
  LOCAL_PATH_PROVISIONER,
  backupNotice,
  clusterSettings,
  stateNotice,
  withCopies,
} from "../index.ts";

function volume(name: string, annotations = {}, phase = "Bound"): PersistentVolume {
  return {
    metadata: { name, annotations: { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER, ...annotations } },
    spec: { claimRef: { namespace: "shop", name } },
    status: { phase },
  } as PersistentVolume;
}

const saved = (holder?: string): PersistentVolume =>
  withCopies(volume("db"), { snapshots: [{ id: "0a1b2c3d", at: 2 * 3600_000, holder }] });

function noticeAfter(minutes: number, schedule: string) {
  const settings = clusterSettings({ "backup.repository": "/mnt", "backup.schedule": schedule });
  return backupNotice([saved()], settings, (120 + minutes) * 60_000);
}

it.each([
  ["* * * * *", 6],
  ["0 * * * *", 120],
  ["0 2 * * *", 26 * 60],
])("calls a backup on the schedule %s late after %d minutes", (schedule, minutes) => {
  expect(noticeAfter(minutes, schedule)).toBeUndefined();
  expect(noticeAfter(minutes + 1, schedule)?.command).toBe("tri backup now shop");
});

it("never calls a backup late that is made only on request", () => {
  expect(noticeAfter(1_000_000, "none")).toBeUndefined();
});

it("names all data while backups are disabled, but no released or foreign volume", () => {
  const others = [volume("old", {}, "Released"), volume("nfs", { "pv.kubernetes.io/provisioned-by": "nfs" })];
  const volumes = [saved(), ...["a", "b", "c", "d"].map((name) => volume(name)), ...others];
  expect(backupNotice(volumes, clusterSettings({}), 7 * 3600_000)).toEqual({
    message: "volume shop/db (5h old) has a late backup; volumes shop/a, shop/b, shop/c and 1 more have no backup",
    command: "tri backup enable",
  });
});

it("reports a state that has missed its hourly backup", () => {
  const metadata = { name: "settings", annotations: { [CLUSTER_SAVED]: "1970-01-01T00:00:00Z" } };
  const data = { "backup.repository": "/mnt" };
  expect(stateNotice({ metadata, data }, 3600_000)).toBeUndefined();
  expect(stateNotice({ metadata, data }, 5 * 3600_000)?.message).toBe("cluster state has a late backup (5h old)");
  expect(stateNotice({ metadata }, 5 * 3600_000)).toBeUndefined();
});

it("does not count a copy on the volume's own node", () => {
  const noticeFor = (holder: string) => {
    const { metadata, ...rest } = saved(holder);
    const placed = { ...rest, metadata: { ...metadata, labels: { "kubernetes.io/hostname": "node1" } } };
    return backupNotice([placed], clusterSettings({ "backup.peers": "on" }), 2 * 3600_000)?.message;
  };
  expect([noticeFor("node1"), noticeFor("node2")]).toEqual(["volume shop/db has no backup on another node", undefined]);
});

it("does not count a backup from the future", () => {
  expect(noticeAfter(-60, "0 * * * *")?.message).toBe("volume shop/db has no backup");
});
