/** Saves what a lost cluster needs beside its volumes: its state and its pushed images. */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { LEASES, type Lease } from "@trireme/api";
import { errorFrom, ignoring } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { CLUSTER_SAVED } from "@trireme/contracts";
import { mkdirPrivate } from "@trireme/pki";
import { type Access, ignoreNotFound } from "../../shared/access/access.ts";
import type { RecoveryPublic } from "../backup/recovery-key.ts";
import { type RepositoryPlace, type WriteBackup, saveStateFile, withRepository } from "../backup/to-repository.ts";
import { CliError } from "../../shared/errors/problem.ts";
import { createProgress } from "../../shared/progress.ts";
import { patchSettings } from "../../projects/volumes/backup-settings.ts";
import { saveImages } from "./images.ts";
import { waitUntil } from "./wait.ts";

const LEASE = "cluster-backup";
const LEASE_MS = 60_000;

/** The data directory holds the temporary files, because an image may not fit into /tmp. */
export async function saveState(
  client: Access["client"],
  { root, credentials, dir: dataDir }: RepositoryPlace & { readonly dir: string },
  key: RecoveryPublic,
  keepDays: number,
  write: WriteBackup,
): Promise<void> {
  await withLease(client, async () => {
    const startedAt = new Date().toISOString();
    const dir = join(dataDir, "backup.tmp");
    await rm(dir, { recursive: true, force: true });
    mkdirPrivate(dir);
    const oldestState = await saveStateFile({ root, credentials, dir }, key, keepDays, write);
    const problems = await withRepository({ root, credentials, dir, path: "images" }, (repository, folder) =>
      saveImages(client, repository, folder, keepDays, oldestState),
    );
    if (problems.length > 0) throw new CliError(problems, { outcome: "the state is saved, but these images are not" });
    await patchSettings(client, { metadata: { annotations: { [CLUSTER_SAVED]: startedAt } } });
  });
}

/** Serializes the backups of servers and users. Restic's own locks keep the data safe, but fail the second command. */
async function withLease(client: ApiClient, work: () => Promise<void>): Promise<void> {
  const leases = client.resource<Lease>(LEASES, "kube-system");
  const spec = () => ({ renewTime: new Date().toISOString().replace("Z", "000Z") });
  await waitUntil("another backup of the cluster has finished", async () => {
    const held = await ignoreNotFound(leases.get(LEASE));
    if (Math.abs(Date.now() - Date.parse(held?.spec.renewTime ?? "")) < LEASE_MS) return false;
    const lease = { metadata: held?.metadata ?? { name: LEASE }, spec: spec() };
    const taken = held ? ignoring("Conflict", leases.update(lease)) : ignoring("AlreadyExists", leases.create(lease));
    return (await taken) !== undefined;
  });
  const warn = (thrown: unknown): void =>
    createProgress().note(`warning: failed to write Lease ${LEASE}: ${errorFrom(thrown).message}`);
  const renew = (): void => void leases.patch(LEASE, { type: "merge", body: { spec: spec() } }).catch(warn);
  const timer = setInterval(renew, LEASE_MS / 4);
  try {
    await work();
  } finally {
    clearInterval(timer);
    await leases.delete(LEASE).catch(warn);
  }
}
