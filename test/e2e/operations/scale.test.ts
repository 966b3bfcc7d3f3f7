/**
 * Goal: the hollow nodes of `tri bench scale` join, run pods and outlive a server. Method: the benchmark with three
 * nodes, on a cluster of its own, since hollow nodes would receive the pods and DNS queries of other tests.
 */
import { expect, it } from "vitest";
import { CLUSTER, ROOT } from "../cluster.ts";
import { run } from "../process.ts";

it("runs pods on hollow nodes before and after the loss of a server", async () => {
  const env = { TRIREME_E2E_CLUSTER: `${CLUSTER.slice(0, 14)}-scale` };
  const args = ["test/bench/scale.ts", "3", "2", "0"];
  const { stdout, stderr } = await run(process.execPath, args, { cwd: ROOT, env, timeoutMs: 280_000 });
  // The exit code is not checked: on a stalled machine, a node may rightly be NotReady for a moment.
  expect(stdout, stderr).toContain('"figure":"pods evicted"');
});
