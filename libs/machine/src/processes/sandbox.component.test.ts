import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { expect, it, onTestFinished, vi } from "vitest";

/** Returns the result of a first probe, with a script in place of unshare. */
async function obstacleWith(script: string | undefined): Promise<string | undefined> {
  const dir = mkdtempSync(`${tmpdir()}/probe-`);
  if (script !== undefined) writeFileSync(`${dir}/unshare`, `#!/bin/sh\n${script}`, { mode: 0o755 });
  vi.resetModules();
  const { sandboxObstacle } = await import("./sandbox.ts");
  vi.stubEnv("PATH", dir);
  const getuid = vi.spyOn(process, "getuid").mockReturnValue(0);
  onTestFinished(() => {
    getuid.mockRestore();
    vi.unstubAllEnvs();
    rmSync(dir, { recursive: true });
  });
  return sandboxObstacle({ node: process.execPath, bundles: dir });
}

it.runIf(process.platform === "linux").each([
  ["echo 'unshare: unshare failed: Operation not permitted' >&2; exit 1", "not permitted"],
  ["printf 'node:fs:1\\nError: EACCES: permission denied\\n' >&2; exit 1", "EACCES"],
  [undefined, "ENOENT"],
])("omits the sandboxes if a privilege or a program is missing: %s", async (script, reason) => {
  expect(await obstacleWith(script)).toContain(reason);
});

it.runIf(process.platform === "linux").each(["kill -9 $$", "echo 'sh: 1: Cannot fork' >&2; exit 2"])(
  "keeps the sandboxes after another failure: %s",
  async (script) => expect(await obstacleWith(script)).toBeUndefined(),
);
