import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { ManualClock } from "@trireme/base";
import { type PodSandbox, PodSandboxState } from "@trireme/cri";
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
