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

it("removes only the largest JSON blobs, and only after containerd has exceeded its memory limit", async () => {
  const dir = mkdtempSync(`${tmpdir()}/trireme-repair-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const folder = blobFolderOf({ dir });
  mkdirSync(folder, { recursive: true });
  const json = (kib: number): string => "{".padEnd(kib * 1024);
  const blobs = { huge: json(1000), large: json(100), layer: `{\0${json(2000)}`, small: json(1) };
  for (const [name, content] of Object.entries(blobs)) writeFileSync(`${folder}/${name}`, content);
  let kills = 0;
  const options = { dir, kills: () => kills, criSocket: `${dir}/none`, clock: new ManualClock(), log: silentLogger };
  const repair = new RuntimeRepair({ ...options, cri: {} as RuntimeRepairOptions["cri"] });
  // Without a containerd, the removal of the images' records would be retried.
  repair.stop();
  await repair.afterDisconnect();
  expect(readdirSync(folder)).toHaveLength(4);
  kills++;
  await repair.afterDisconnect();
  expect(readdirSync(folder).toSorted()).toEqual(["large", "layer", "small"]);
});
