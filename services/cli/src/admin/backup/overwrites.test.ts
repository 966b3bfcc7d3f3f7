import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { writePrivateFile } from "@trireme/pki";
import { afterAll, expect, it } from "vitest";
import { createBackup } from "./create.ts";
import { finishRecovery } from "./recover.ts";
import { recoveryFileOf, replaceRecoveryKey } from "./recovery-files.ts";
import { createRecoveryKey } from "./recovery-key.ts";

const dir = mkdtempSync(`${tmpdir()}/overwrites-`);
afterAll(() => rmSync(dir, { recursive: true }));

it("writes a backup over no file", async () => {
  writePrivateFile(`${dir}/backup`, "old");
  const backup = createBackup(`${dir}/backup`, [], createRecoveryKey().public, {} as never);
  await expect(backup).rejects.toThrow("already exists");
});

it("keeps the recovery key if the new one cannot be shown", async () => {
  writePrivateFile(recoveryFileOf(dir), "old");
  await expect(replaceRecoveryKey([dir], () => Promise.reject(new Error("closed")))).rejects.toThrow("closed");
  expect(readFileSync(recoveryFileOf(dir), "utf8")).toBe("old");
});

it("keeps the store after a recovery that was interrupted before its commit point", async () => {
  for (const name of ["store", "store.recovered", "store.before-recovery"])
    writePrivateFile(`${dir}/${name}/wal`, name);
  writePrivateFile(`${dir}/host.json`, JSON.stringify({ phase: "joined" }));
  await finishRecovery({ dir, cgroup: "" });
  expect(readFileSync(`${dir}/store/wal`, "utf8")).toBe("store");
});
