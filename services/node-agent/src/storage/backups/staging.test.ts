import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { Staging } from "./staging.ts";

it("leaves more room than the eviction thresholds, and stages a volume again once it fits", async () => {
  const root = mkdtempSync(join(tmpdir(), "trireme-staging-"));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const staging = new Staging(root, async () => ({ bytes: 400, inodes: 40 }));
  expect(await staging.reserve()).toEqual({ bytes: 500 + 64 * 2 ** 20, inodes: 1050 });
  staging.unstaged.set("large", { bytes: 2 ** 52, settledIn: [] }).set("small", { bytes: 1, settledIn: [] });
  expect([await staging.acquire("large"), await staging.acquire("small")]).toEqual([undefined, join(root, "small")]);
  expect([[...staging.unstaged.keys()], statSync(join(root, "small")).mode & 0o777]).toEqual([["large"], 0o700]);
});
