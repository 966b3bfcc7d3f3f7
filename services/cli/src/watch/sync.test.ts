import type { WatchRule } from "@trireme/compose";
import { expect, it } from "vitest";
import { type Destination, syncPaths } from "./sync.ts";

it("does not delete the target of a folder that has vanished", async () => {
  const rule = { path: "/nonexistent", target: "/app" } as WatchRule;
  // Each command in this container throws.
  const to = {} as Destination;
  await syncPaths(to, rule, [rule.path]);
  await expect(syncPaths(to, rule, [`${rule.path}/file`])).rejects.toThrow(TypeError);
});
