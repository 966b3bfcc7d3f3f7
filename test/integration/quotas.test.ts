/**
 * Goal: a volume on a file system with project quotas cannot exceed its size. Method: an ext4 image, and a non-root
 * user.
 */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { limitSize } from "../../services/node-agent/src/storage/volumes/quotas.ts";
import { must, run } from "../e2e/process.ts";

it("limits a directory, also the files that it had before", async ({ skip }) => {
  const dir = mkdtempSync("/tmp/trireme-quotas-");
  const image = join(dir, "disk");
  const mount = join(dir, "mount");
  onTestFinished(async () => {
    await run("umount", [mount]);
    rmSync(dir, { recursive: true });
  });
  mkdirSync(mount);
  await must("truncate", ["--size=64M", image]);
  await must("mkfs.ext4", ["-q", "-O", "quota,project", "-E", "quotatype=prjquota", image]);
  const mounted = await run("mount", ["-o", "loop,prjquota", image, mount]);
  if (mounted.code !== 0) skip("the kernel has no project quotas for ext4 (CONFIG_QFMT_V2), or no loop devices");
  const volume = join(mount, "volume");
  const write = (name: string, megabytes: number) => {
    const dd = ["dd", "if=/dev/zero", `of=${join(volume, name)}`, "bs=1M", `count=${megabytes}`];
    return run("setpriv", ["--reuid=65534", "--regid=65534", "--clear-groups", ...dd]);
  };
  mkdirSync(join(volume, "sub"), { recursive: true });
  await must("chmod", ["-R", "777", volume]);
  expect((await write("sub/before", 3)).code).toBe(0);
  await limitSize(volume, 8 * 1024 * 1024);
  expect((await write("sub/small", 2)).code).toBe(0);
  expect((await write("sub/large", 6)).stderr).toMatch(/No space left|quota exceeded/);
  // Expanding the claim raises the quota.
  await limitSize(volume, 16 * 1024 * 1024);
  expect((await write("sub/large", 6)).code).toBe(0);
});
