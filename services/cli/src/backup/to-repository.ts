import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  BACKUP_SECRET,
  CONFIGMAPS,
  type ConfigMap,
  SECRETS,
  SETTINGS_CONFIGMAP,
  type Secret,
  clusterSettings,
} from "@trireme/api";
import type { ApiClient } from "@trireme/client";
import { Repository } from "@trireme/machine";
import { ignoreNotFound } from "../access/access.ts";

/** File name of the cluster backup within each repository snapshot. */
const FILE = "cluster.backup";

/**
 * Saves a cluster backup under the path `cluster` in the volume backup repository, and prunes expired backups. `create`
 * must write the backup to `file`; `place` describes the final destination for use in messages.
 */
export async function backUpToRepository(
  client: ApiClient,
  create: (file: string, place: string) => Promise<void>,
): Promise<void> {
  const settings = await client
    .resource<ConfigMap>(CONFIGMAPS, SETTINGS_CONFIGMAP.namespace)
    .get(SETTINGS_CONFIGMAP.name);
  const secret = await ignoreNotFound(
    client.resource<Secret>(SECRETS, BACKUP_SECRET.namespace).get(BACKUP_SECRET.name),
  );
  const { "backup.repository": root, "backup.keep-days": days } = clusterSettings(settings.data);
  const entries = Object.entries(secret?.data ?? {});
  const credentials = new Map(entries.map(([key, value]) => [key, Buffer.from(value, "base64")]));
  const work = await mkdtemp(join(tmpdir(), "trireme-backup-"));
  try {
    const repository = new Repository({ root, path: "cluster", credentials, cacheDir: join(work, "cache") });
    await create(join(work, FILE), `${root}/cluster`);
    await repository.save(work, FILE);
    await repository.prune(days);
  } finally {
    await rm(work, { recursive: true });
  }
}
