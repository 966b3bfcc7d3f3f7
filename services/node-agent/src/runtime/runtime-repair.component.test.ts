import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { ManualClock } from "@trireme/base";
import { type PodSandbox, PodSandboxState } from "@trireme/cri";
import { blobFolderOf } from "@trireme/machine";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished } from "vitest";
import { RuntimeRepair, type RuntimeRepairOptions } from "./runtime-repair.ts";

// test/integration has the repair itself, which needs containerd.
it("releases no address while a sandbox runs", async () => {
  const dir = mkdtempSync(`${tmpdir()}/trireme-repair-`);
  mkdirSync(`${dir}/ipam`);
  writeFileSync(`${dir}/ipam/10.0.0.2`, "");
  const sandboxes = [{ id: "running", state: PodSandboxState.SANDBOX_READY } as PodSandbox];
  const cri = { listPodSandbox: async () => sandboxes } as unknown as RuntimeRepairOptions["cri"];
  const repair = new RuntimeRepair({
    dir,
    cri,
    kills: () => 0,
    criSocket: `${dir}/none`,
    clock: new ManualClock(),
    log: silentLogger,
  });
  onTestFinished(() => {
    repair.stop();
    rmSync(dir, { recursive: true });
  });
  await repair.start();
  expect(existsSync(`${dir}/ipam/10.0.0.2`)).toBe(true);
});

it("removes only the costliest JSON blobs, and only after containerd has exceeded its memory limit", async () => {
  const dir = mkdtempSync(`${tmpdir()}/trireme-repair-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const folder = blobFolderOf({ dir });
  mkdirSync(folder, { recursive: true });
  const dense = (kib: number): string => '{"history":['.padEnd(kib * 1024, "{},");
  const step = { created: "2026-01-01T00:00:00Z", created_by: "RUN make ".repeat(200), comment: "buildkit" };
  const blobs = {
    huge: dense(1000),
    large: dense(100),
    layer: `{\0${dense(2000)}`,
    padded: "{".padEnd(13 * 2 ** 20),
    // It has more bytes than the next costliest ones, which another project could add in any number.
    real: JSON.stringify({ history: Array.from({ length: 120 }, () => step) }),
    ...Object.fromEntries([0, 1, 2, 3, 4, 5, 6, 7].map((i) => [`large${i}`, dense(101)])),
    small: dense(1),
  };
  for (const [name, content] of Object.entries(blobs)) writeFileSync(`${folder}/${name}`, content);
  let kills = 0;
  const options = { dir, kills: () => kills, criSocket: `${dir}/none`, clock: new ManualClock(), log: silentLogger };
  const repair = new RuntimeRepair({ ...options, cri: {} as RuntimeRepairOptions["cri"] });
  // Without a containerd, the removal of the images' records would be retried.
  repair.stop();
  await repair.afterDisconnect();
  expect(readdirSync(folder)).toHaveLength(14);
  kills++;
  await repair.afterDisconnect();
  expect(Object.keys(blobs).filter((name) => !existsSync(`${folder}/${name}`))).toEqual(["huge", "padded"]);
});
