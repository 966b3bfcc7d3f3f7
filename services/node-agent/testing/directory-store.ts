import { join } from "node:path";
import { clusterSettings } from "@trireme/extensions";
import { SnapshotStore } from "../src/storage/repositories/snapshot-store.ts";

/** Returns a store whose only destination is the existing directory `root`. Needs restic and root. */
export function directoryStore(root: string): SnapshotStore {
  return new SnapshotStore({
    settings: () => clusterSettings({ "backup.repository": root }),
    config: { get: async () => new Map([["RESTIC_PASSWORD", Buffer.from("secret")]]) },
    cacheDir: join(root, "cache"),
  });
}
