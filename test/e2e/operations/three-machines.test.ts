/**
 * Goal: on three machines that are each server and node, the blog needs no command and loses no row when any one loses
 * power, is frozen or is cut off, when the control plane has no majority, and when all lose power. Method: the rounds of
 * `tri bench failover`, which has the checks. Without `--exhaustive`, only the machine of the primary fails, once
 * in each way.
 */
import { expect, it, onTestFailed } from "vitest";
import { CLUSTER, ROOT } from "../cluster.ts";
import { run } from "../process.ts";
import { IS_EXHAUSTIVE } from "../schedule.ts";

const ROUNDS = IS_EXHAUSTIVE ? [] : ["kill", "freeze", "cut", "primary", "1"];

it("the blog survives the loss of any one of three machines", { timeout: 5_500_000 }, async () => {
  const cluster = `${CLUSTER.slice(0, 14)}-three`;
  const options = { cwd: ROOT, env: { TRIREME_E2E_CLUSTER: cluster }, timeoutMs: 5_400_000 };
  onTestFailed(async () => void (await run("./tri", ["down", "--purge", "--cluster", cluster], options)));
  const { code, stdout, stderr } = await run(process.execPath, ["test/bench/failover.ts", ...ROUNDS], options);
  process.stdout.write(stdout);
  expect(code, stderr).toBe(0);
  const { value, values } = JSON.parse(/^.*"any machine, article stored".*$/m.exec(stdout)![0]);
  expect(values).toHaveLength(IS_EXHAUSTIVE ? 18 : 3);
  // The manual promises this minute. It consists of timeouts, so it hardly depends on the load.
  expect(value).toBeLessThan(60);
});
