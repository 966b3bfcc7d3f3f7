import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { ManualClock } from "@trireme/base";
import { expect, it, onTestFinished } from "vitest";
import { DiskProbe } from "./disks.ts";

it("reports a write that fails or does not complete, until one succeeds", async () => {
  const dir = mkdtempSync(`${tmpdir()}/disks-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  for (const folder of ["run", "store"]) mkdirSync(`${dir}/${folder}`);
  symlinkSync(`${dir}/target`, `${dir}/run/.disk-probe`);
  const clock = new ManualClock();
  const disks = new DiskProbe(dir, clock);
  await disks.probe();
  expect([disks.fault, existsSync(`${dir}/target`)]).toEqual([{ folder: "run", fault: "Failing" }, false]);

  rmSync(`${dir}/run/.disk-probe`);
  const pending = disks.probe();
  clock.advance(15_000);
  expect(disks.fault).toEqual({ folder: "run", fault: "Stalled" });
  await pending;
  expect([disks.fault, existsSync(`${dir}/store/.disk-probe`)]).toEqual([undefined, false]);
});
