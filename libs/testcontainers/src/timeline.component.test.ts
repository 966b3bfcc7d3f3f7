import { chmodSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { Timeline } from "./timeline.ts";

it("refuses a default folder that another user could have prepared", () => {
  const root = mkdtempSync(join(tmpdir(), "timeline-"));
  vi.stubEnv("TMPDIR", root);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    rmSync(root, { recursive: true });
  });
  const parent = dirname(new Timeline().directory);
  chmodSync(parent, 0o777);
  expect(() => new Timeline()).toThrow("is not a private folder");
  rmSync(parent, { recursive: true });
  symlinkSync(root, parent);
  expect(() => new Timeline()).toThrow("is not a private folder");
});
