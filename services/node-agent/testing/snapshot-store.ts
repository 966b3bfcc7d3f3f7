import { join } from "node:path";
import { clusterSettings } from "@trireme/contracts";
import { SnapshotStore, type SnapshotStoreOptions } from "../src/storage/repositories/snapshot-store.ts";

/** Returns a store with its cache in `root`, and only the destinations of `changes`. Needs restic and root. */
export function createStore(root: string, changes: Partial<SnapshotStoreOptions> = {}): SnapshotStore {
  return new SnapshotStore({
    node: "node",
    namespace: (name) => ({ metadata: { name, uid: "project" } }),
    holders: () => [],
    unready: () => [],
    homesOf: () => [],
    synced: async () => {},
    passwordOf: async (path) => `password of ${path}`,
    warn: () => {},
    settings: () => clusterSettings({ "backup.peers": "on" }),
    gateways: () => [],
    cacheDir: join(root, "cache"),
    ...changes,
  });
}
