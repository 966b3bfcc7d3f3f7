/**
 * Goal: when the database's node is killed, frozen or cut off, the blog continues by itself, loses no acknowledged write
 * and never has two writers. Method: one round of each in `tri bench failover-ceph`, which has the checks.
 */
import { readFileSync } from "node:fs";
import { expect, it, onTestFailed } from "vitest";
import { CLUSTER, ROOT } from "../cluster.ts";
import { run } from "../process.ts";

it("the blog on Ceph survives the loss of its database's node", { timeout: 1_500_000 }, async () => {
  const cluster = `${CLUSTER.slice(0, 14)}-ceph`;
  const options = { cwd: ROOT, env: { TRIREME_E2E_CLUSTER: cluster }, timeoutMs: 1_400_000 };
  onTestFailed(async () => void (await run("./tri", ["down", "--purge", "--cluster", cluster], options)));
  const { code, stdout, stderr } = await run(process.execPath, ["test/bench/failover-ceph.ts", "1"], options);
  expect(code, stderr).toBe(0);
  expect(stdout.match(/\w+(?=, article stored)/g)).toEqual(["kill", "freeze", "cut"]);
  expect(readFileSync("/proc/self/mounts", "utf8")).not.toContain(`/${cluster}/`);
});
