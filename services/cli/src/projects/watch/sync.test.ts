import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import type { WatchRule } from "@trireme/compose";
import { expect, it, onTestFinished } from "vitest";
import { type Destination, planSync, syncPaths } from "./sync.ts";

it("does not delete the target of a folder that has vanished", async () => {
  const rule = { path: "/nonexistent", target: "/app" } as WatchRule;
  // Each command in this container throws.
  const to = {} as Destination;
  await syncPaths(to, rule, [rule.path]);
  await expect(syncPaths(to, rule, [`${rule.path}/file`])).rejects.toThrow(TypeError);
});

it("deletes a folder that has become a link, and nothing through that link", async () => {
  const root = mkdtempSync(`${tmpdir()}/tri-sync-`);
  onTestFinished(() => rmSync(root, { recursive: true }));
  const link = `${root}/a`;
  symlinkSync(".", link);
  const { deleted, present } = await planSync(root, [`${link}/gone`, `${link}/a`, `${link}/`, link]);
  expect([deleted, [...present.keys()]]).toEqual([[link], [link]]);
});
