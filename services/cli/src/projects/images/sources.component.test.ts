import { expect, it, vi } from "vitest";
import { withSource } from "./sources.ts";

it("looks up an image that has the name of a directory", async ({ onTestFinished }) => {
  vi.stubEnv("PATH", "/nonexistent");
  onTestFinished(() => void vi.unstubAllEnvs());
  await expect(withSource(import.meta.dirname, async () => undefined)).rejects.toThrow("no such file, and docker");
});
