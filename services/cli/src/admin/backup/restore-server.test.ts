import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Machine, Programs } from "@trireme/machine";
import { expect, it, onTestFinished } from "vitest";
import type { ClusterPlan } from "../../lab/local/cluster-plan.ts";
import { checkServersStopped } from "./restore-local.ts";
import { checkReplaceable, deleteServerData, restoreServer } from "./restore-server.ts";
import type { Unpacked } from "./unpack.ts";

function serverDir(): string {
  const dir = mkdtempSync(join(tmpdir(), "trireme-restore-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  for (const name of ["local-path", "run", "store"]) mkdirSync(join(dir, name));
  return dir;
}

it("replaces only a server, and only with --force", () => {
  const dir = serverDir();
  expect(() => checkReplaceable(dir, { role: "server" }, false)).toThrow("already belongs");
  expect(() => checkReplaceable(dir, { role: "node" }, true)).toThrow("already belongs");
  expect(() => checkReplaceable(dir, { role: "server" }, true)).not.toThrow();
});

it("replaces no running server", () => {
  const dir = serverDir();
  const startTime = readFileSync("/proc/self/stat", "utf8").split(") ").at(-1)!.split(" ")[19];
  writeFileSync(join(dir, "run/supervisor.pid"), JSON.stringify({ pid: process.pid, startTime }));
  expect(() => checkReplaceable(dir, { role: "server" }, true)).toThrow("still running");
  expect(() => checkServersStopped({ servers: [{ dir }] } as unknown as ClusterPlan)).toThrow("running servers");
});

it("overwrites no store", async () => {
  const restored = restoreServer({ dir: serverDir() } as Machine, "c", {} as Unpacked, {} as Programs);
  await expect(restored).rejects.toThrow("already exists");
});

it("keeps the volumes of a replaced server", () => {
  const dir = serverDir();
  deleteServerData(dir);
  expect(readdirSync(dir)).toEqual(["local-path", "run"]);
});
