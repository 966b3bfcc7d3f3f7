import { join } from "node:path";
import { clusterSettings } from "@trireme/extensions";
import { SnapshotStore, type SnapshotStoreOptions } from "../src/storage/repositories/snapshot-store.ts";

/** Returns a store whose only destination is the existing directory `root`. Needs restic and root. */
export function directoryStore(root: string, changes: Partial<SnapshotStoreOptions> = {}): SnapshotStore {
  return new SnapshotStore({
    node: "node",
    namespace: (name) => ({ metadata: { name, uid: "project" } }),
    holders: () => [],
    unready: () => [],
    homesOf: () => [],
    synced: async () => {},
    passwordOf: async (path) => `password of ${path}`,
    warn: () => {},
    settings: () => clusterSettings({ "backup.repository": root }),
    config: { get: async () => new Map([["RESTIC_PASSWORD", Buffer.from("secret")]]) },
    cacheDir: join(root, "cache"),
    ...changes,
  });
}
