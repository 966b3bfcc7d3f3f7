import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { runProgram } from "@trireme/system";
import { expect, it, onTestFinished, vi } from "vitest";
import { confirmRestore } from "./confirm.ts";

it("a restore warns of the mounted folders that have committed files", async () => {
  const dir = mkdtempSync(`${tmpdir()}/tri-restore-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const git = (...args: string[]) => runProgram(["git", "-C", dir, ...args]);
  for (const file of ["compose.yaml", "extensions/hook/index.js", "extensions/package.json", "uploads/.gitkeep"]) {
    mkdirSync(dirname(`${dir}/${file}`), { recursive: true });
    writeFileSync(`${dir}/${file}`, "");
  }
  await git("init");
  await git("add", ".");
  await git("-c", "user.name=t", "-c", "user.email=t@example.com", "commit", "--no-gpg-sign", "-m", "Start");
  writeFileSync(`${dir}/uploads/picture.png`, "");
  const write = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  onTestFinished(() => write.mockRestore());
  const folders = ["extensions", "uploads", "on-another-machine"].map((name) => `${dir}/${name}`);
  await confirmRestore(
    { spec: { volumes: [] }, consequence: "This replaces them.", warnings: [], omitted: [], folders },
    true,
  );
  expect(write.mock.calls.flat()).toEqual([
    `warning: the backup also replaces files that git tracks in ${dir}/extensions (hook/index.js and 1 more)\n`,
    "This replaces them.\n",
  ]);
});
