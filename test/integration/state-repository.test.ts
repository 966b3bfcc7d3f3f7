import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { PASSWORD } from "../../services/cli/src/projects/volumes/backup-settings.ts";
import { createRecoveryKey } from "../../services/cli/src/admin/backup/recovery-key.ts";
import {
  checkKeyInUse,
  saveStateFile,
  withRepository,
  withStateFile,
} from "../../services/cli/src/admin/backup/to-repository.ts";

it("opens the newest state with the newest recovery key alone, and keeps the user's password", async () => {
  const root = mkdtempSync(join(tmpdir(), "trireme-state-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const place = { root, credentials: new Map([[PASSWORD, Buffer.from("password")]]) };
  const old = createRecoveryKey().public;
  const current = createRecoveryKey().public;
  await withRepository(place, (repository) => repository.create());
  for (const key of [old, current]) await saveStateFile(place, key, -1, (file) => writeFile(file, key.id));
  expect(await withStateFile(root, current, (file) => readFile(file, "utf8"))).toBe(current.id);
  await expect(withStateFile(root, old, readFile)).rejects.toThrow("does not open");
  await checkKeyInUse(place, current);
  await expect(checkKeyInUse(place, old)).rejects.toThrow("not for this server");
  expect(readdirSync(join(root, "cluster/snapshots"))).toHaveLength(2);
}, 600_000);
