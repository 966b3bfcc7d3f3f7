import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it, vi } from "vitest";
import { isRemoteEngine } from "./docker.ts";
import { openDestination, shownSource } from "./endpoints.ts";

const dir = mkdtempSync(join(tmpdir(), "endpoints-"));
afterAll(() => rmSync(dir, { recursive: true }));

it("exports over no file, even if it appears during the export", async () => {
  const file = join(dir, "data.tar");
  const destination = await openDestination(file);
  writeFileSync(file, "mine");
  for (const name of [file, dir]) await expect(openDestination(name)).rejects.toThrow("already exists");
  await expect(destination.write((async function* () {})(), () => {})).rejects.toThrow("already exists");
  expect(readFileSync(file, "utf8")).toBe("mine");
});

it("exports into no existing volume of Docker", async () => {
  writeFileSync(join(dir, "docker"), '#!/bin/sh\n[ "$1" != volume ] || echo taken', { mode: 0o755 });
  vi.stubEnv("PATH", dir);
  await openDestination("docker:free");
  await expect(openDestination("docker:taken")).rejects.toThrow("already exists");
});

it("knows that the folders of a remote context are not this machine's", () => {
  writeFileSync(join(dir, "docker"), '#!/bin/sh\n[ "$1" != context ] || echo ssh://old', { mode: 0o755 });
  vi.stubEnv("PATH", dir);
  vi.stubEnv("DOCKER_HOST", undefined);
  expect(isRemoteEngine()).toBe(true);
  vi.stubEnv("DOCKER_HOST", "unix:///run/docker.sock");
  expect(isRemoteEngine()).toBe(false);
});

it("does not show the random name of an anonymous volume", () => {
  const names = ["docker:data", `docker:${"3f".repeat(32)}`];
  expect(names.map((name) => shownSource({ name }))).toEqual(["docker:data", "an anonymous volume of Docker"]);
});
