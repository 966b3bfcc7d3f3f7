import { lstatSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { runProgram, tryProgram } from "@trireme/system";
import { afterAll, expect, it } from "vitest";
import type { Machine } from "../machine.ts";
import { containerdCommand, writeScripts } from "./containerd-launch.ts";

const dir = mkdtempSync(`${tmpdir()}/trireme-launch-`);
afterAll(() => rmSync(dir, { recursive: true }));

it("replaces the script that runs the runc of an earlier release", () => {
  writeScripts(dir);
  const path = `${dir}/containerd/bin/runc`;
  const old = '#!/bin/sh\nexec /removed/runc "$@"\n';
  writeFileSync(path, old);
  writeScripts(dir);
  expect(readFileSync(path, "utf8")).not.toBe(old);
});

it.each([
  [1000, 1000],
  [100_000, 0],
])("a log of runc with %i bytes has %i after the next call", async (before, after) => {
  writeScripts(dir);
  const log = `${dir}/log.json`;
  writeFileSync(log, Buffer.alloc(before));
  await tryProgram(["sh", `${dir}/containerd/bin/runc`, "--root", dir, "--log", log, "--version"]);
  expect(readFileSync(log).length).toBe(after);
});

it("keeps the log of runc out of the bundle, which is in memory", async () => {
  writeScripts(dir);
  const log = `${dir}/bundle/log.json`;
  mkdirSync(`${dir}/bundle/work`, { recursive: true });
  await tryProgram(["sh", `${dir}/containerd/bin/runc`, "--root", dir, "--log", log, "--version"]);
  writeFileSync(log, "exec failed");
  expect(lstatSync(log).isSymbolicLink()).toBe(true);
  expect(readFileSync(`${dir}/bundle/work/log.json`, "utf8")).toBe("exec failed");
});

it.runIf(process.platform === "linux")(
  "empties only the records of a runc shim that an upgrade can remove",
  async () => {
    const shims = [
      "/usr/bin/containerd-shim-runc-v2",
      `${dir}/containerd/bin/containerd-shim-runc-v2`,
      "/bin/runsc-shim",
    ];
    const files = shims.map((shim, id) => {
      const bundle = `${dir}/containerd/state/io.containerd.runtime.v2.task/k8s.io/${id}`;
      mkdirSync(bundle, { recursive: true });
      writeFileSync(`${bundle}/shim-binary-path`, shim);
      return `${bundle}/shim-binary-path`;
    });
    // `true` replaces containerd and its two arguments.
    await runProgram([...containerdCommand({ dir, cgroup: "/nonexistent" } as Machine).slice(0, -3), "true"]);
    expect(files.map((file) => readFileSync(file, "utf8"))).toEqual(["", shims[1], shims[2]]);
  },
);
