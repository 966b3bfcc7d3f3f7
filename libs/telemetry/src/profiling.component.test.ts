import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { expect, it, onTestFinished } from "vitest";
import { collectProfiles } from "./profiling.ts";

/** Starts a process that runs `script` in the folder of a request. */
async function startIntruder(script: string) {
  const loop = `trap 'cd /run/trireme-profile-$$; ${script}' USR2; echo; while :; do sleep 0.1; done`;
  const child = spawn("sh", ["-c", loop], { stdio: ["ignore", "pipe", "ignore"] });
  const folder = `/run/trireme-profile-${child.pid}`;
  onTestFinished(() => {
    child.kill();
    rmSync(folder, { recursive: true, force: true });
  });
  await once(child.stdout, "data");
  return { folder, collect: () => collectProfiles(child.pid!, { kind: "cpu", seconds: 0 }) };
}

it("follows no link in the folder of an interrupted run", async () => {
  const { collect, folder } = await startIntruder(": >a.cpuprofile");
  const dir = mkdtempSync(`${tmpdir()}/profile-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  writeFileSync(`${dir}/key`, "secret");
  mkdirSync(folder);
  symlinkSync(`${dir}/key`, `${folder}/request.json`);
  expect([...(await collect()).keys()]).toEqual(["a.cpuprofile"]);
  expect([readFileSync(`${dir}/key`, "utf8"), existsSync(folder)]).toEqual(["secret", false]);
});

it("enters no subfolder, which the process could replace by a link during the removal", async () => {
  const { collect, folder } = await startIntruder("mkdir a; : >a/b");
  await expect(collect()).rejects.toThrow("EISDIR");
  await expect.poll(() => existsSync(`${folder}/a/b`)).toBe(true);
});
