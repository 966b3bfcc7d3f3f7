import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { expect, it, onTestFinished, vi } from "vitest";
import { createProgress } from "../progress.ts";
import { openRelease } from "./release.ts";

it("removes its temporary folder when the process exits, also after an error", async () => {
  const dir = mkdtempSync(`${tmpdir()}/tri-release-test-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  vi.stubEnv("TMPDIR", dir);
  const file = "trireme_1.0.0_amd64.deb";
  writeFileSync(`${dir}/${file}`, "");
  const others = process.listeners("exit");
  await expect(openRelease({ release: dir, key: `${dir}/missing` }, ["amd64"], createProgress())).rejects.toThrow(
    "ENOENT",
  );
  expect(readdirSync(dir)).toHaveLength(2);
  for (const listener of process.listeners("exit")) if (!others.includes(listener)) listener(1);
  expect(readdirSync(dir)).toEqual([file]);
});
