/**
 * Goal: backups work in the bucket of the guide, and the cluster's key cannot destroy them. Method: the guide's commands
 * and an attacker against Ceph. Each test builds on the previous ones.
 */
import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { sleep } from "@trireme/base";
import { backupOwnerOf, clusterSettings } from "@trireme/contracts";
import { Repository } from "@trireme/machine";
import { afterAll, expect, it, vi } from "vitest";
import { pruneOffSite } from "../../services/apiserver/src/backups/off-site.ts";
import { policyOf } from "../../services/apiserver/src/backups/retention.ts";
import { startGateway } from "../../services/apiserver/testing/gateway.ts";
import { checkVersions } from "../../services/cli/src/admin/backup/bucket-versions.ts";
import { createRecoveryKey } from "../../services/cli/src/admin/backup/recovery-key.ts";
import { saveStateFile, withRepository, withStateFile } from "../../services/cli/src/admin/backup/to-repository.ts";
import { createStore } from "../../services/node-agent/testing/snapshot-store.ts";
import { expectAllTyped } from "../e2e/page.ts";
import { must } from "../e2e/process.ts";
import { keysOf, startVersionedBucket } from "../e2e/versioned-bucket.ts";

vi.setConfig({ testTimeout: 300_000 });

const CLAIM = "shop/db";
const DAY_MS = 86_400_000;
const NOW = Math.floor(Date.now() / 1000) * 1000;
const work = fs.mkdtempSync(join(tmpdir(), "trireme-versioned-"));
const recovered = join(work, "recovered");
const bucket = await startVersionedBucket(work);
const secret = { ...keysOf("cluster"), RESTIC_PASSWORD: "secret" };
const credentials = new Map(Object.entries(secret).map(([key, value]) => [key, Buffer.from(value)]));
const recoveryKey = createRecoveryKey().public;
const volume = { metadata: { name: "pv" }, spec: { claimRef: { namespace: "shop", name: "db", uid: "uid" } } };
const namespace = () => ({ metadata: { name: "shop", uid: "uid" } });
const rows = randomBytes(20 * 2 ** 20);

/** Returns a server's gateway to `root`, a node's store that uses it, and plain restic. */
async function open(root: string) {
  const dir = fs.mkdtempSync(join(work, "cluster-"));
  const gateway = await startGateway(dir, root, secret);
  const store = createStore(dir, {
    namespace,
    settings: () => clusterSettings({ "backup.repository": root }),
    gateways: () => [async (claim, options) => gateway.open("append", claim, options)],
  });
  const plain = new Repository({ root, path: `volumes/${CLAIM}`, credentials, cacheDir: join(dir, "plain") });
  return { gateway, store, plain };
}

const attacked = await open(bucket.root);
const restored = await open(recovered);

afterAll(async () => {
  await Promise.all([attacked.gateway.stop(), restored.gateway.stop(), bucket.stop()]);
  fs.rmSync(work, { recursive: true, maxRetries: 3 });
});

it("the guide's check passes only with versioning, and with the cluster's key", async () => {
  const check = "Check the cluster's key";
  await bucket.follow("owner", "Create the bucket");
  await expect(bucket.follow("owner", check)).rejects.toThrow("expected 1 to be +0");
  await bucket.asOwner("put-bucket-versioning --versioning-configuration Status=Suspended");
  await expect(bucket.follow("cluster", check)).rejects.toThrow("expected 1 to be +0");
  await bucket.asOwner("put-bucket-versioning --versioning-configuration Status=Enabled");
  await bucket.follow("cluster", check);
});

it("the cluster's key saves a volume and the state, prunes, and leaves no lock", async () => {
  const { gateway, plain, store } = attacked;
  fs.mkdirSync(join(work, "files"));
  fs.writeFileSync(join(work, "files/rows"), "expired");
  await store.save(volume, { parent: work, name: "files" }, { at: NOW - 9000, bytes: 7 });
  fs.writeFileSync(join(work, "files/rows"), rows);
  await store.save(volume, { parent: work, name: "files" }, { at: NOW, bytes: rows.length });

  const owners = [backupOwnerOf(volume, namespace)!];
  const policy = { ...policyOf(30, (ms) => NOW + 31 * DAY_MS - ms), owners, replacing: [], minExpired: 1 };
  const job = { ...policy, address: "127.0.0.1", accesses: { [CLAIM]: gateway.accessTo("prune", CLAIM) } };
  const dirs = { cacheDir: join(work, "cache"), pkiDir: gateway.pkiDir };
  const pass = await pruneOffSite(job, dirs, new AbortController().signal);
  expect(pass).toMatchObject({ problems: [], removed: [{ at: NOW - 9000 }] });
  expect(await plain.run(["list", "locks", "--no-lock", "--quiet"])).toBe("");

  const place = { root: bucket.root, credentials };
  await withRepository(place, (repository) => repository.create());
  await saveStateFile(place, recoveryKey, 30, (file) => writeFile(file, "state"));
});

it("a version expires 30 days after its deletion, and not after its upload", async () => {
  await bucket.asOwner("put-object --key deleted");
  await sleep(31_000);
  await bucket.asOwner("delete-object --key deleted");
  // With this option, a day lasts a second.
  await must("radosgw-admin", ["-c", join(work, "ceph/ceph.conf"), "lc", "process", "--rgw-lc-debug-interval=1"]);
  expect(await bucket.asOwner("list-object-versions --query 'Versions[?!IsLatest].Key'")).toBe("deleted\n");
});

it("the volume and the state return after an attacker with that key has overwritten and deleted everything", async () => {
  const { before, denied } = await bucket.attack();
  await bucket.follow("owner", "Get the backups back", before);
  expect(await withStateFile(recovered, recoveryKey, async (file) => fs.readFileSync(file, "utf8"))).toBe("state");
  const snapshots = await restored.store.list(volume);
  expect(snapshots).toMatchObject([{ at: NOW }]);
  await restored.store.restore(volume, snapshots[0]!.id, join(work, "new"));
  expect(fs.readFileSync(join(work, "new/files/rows")).equals(rows)).toBe(true);
  await restored.plain.run(["check", "--read-data"]);
  expect(denied).toContain("put-bucket-lifecycle-configuration");
});

it("the check of `tri backup enable` tries to delete a version", async () => {
  const owner = new Map(Object.entries(keysOf("owner")).map(([key, value]) => [key, Buffer.from(value)]));
  expect(await checkVersions(bucket.root, credentials)).toMatch(/^the bucket keeps old versions/);
  expect(await checkVersions(bucket.root, owner)).toMatch(/^warning: this key can delete old versions/);
});

it("has typed each block of the manual that names this file", expectAllTyped);
