/**
 * Goal: `tri up` with default settings serves the demo under systemd, cgroup v2 and a stock kernel, and leaves the rest
 * of the machine alone. Method: an emulated machine with Debian 13, whose state is compared before, during and after.
 */
import { expect, it, onTestFinished } from "vitest";
import { NEIGHBOUR, SHARED_STATE, expectUntouched } from "../e2e/shared-state.ts";
import { openLab } from "./lab.ts";
import { install } from "./release.ts";

/** Six hosts share one emulated processor. */
const SLOW = { timeoutMs: 2_400_000 };

it("serves the demo, and restores the machine", { timeout: 2 * SLOW.timeoutMs }, async () => {
  const lab = await openLab("laptop");
  onTestFinished(() => lab.close());
  const vm = await lab.virtualMachine("laptop");
  await install(vm);
  const before = await vm.ok(`${NEIGHBOUR} && ${SHARED_STATE}`, SLOW);
  const output = await vm.ok("tri up -f /usr/lib/trireme/deploy/examples/demo/compose.yaml 2>&1", SLOW);
  expect(await vm.ok(`curl -fsS ${/^http:\S+/m.exec(output)?.[0]}`, SLOW)).toMatch(/^web-/);
  const during = await vm.ok(SHARED_STATE, SLOW);
  await vm.ok("tri down --purge", SLOW);
  // The module br_netfilter stays loaded. It adds sysctls, which must be off for the bridges of other programs.
  const withoutModule = (state: string): string => state.replaceAll(/^\/proc\/sys\/net\/bridge\/.*:0\n/gm, "");
  expect.soft(withoutModule(await vm.ok(SHARED_STATE, SLOW))).toBe(before);
  expectUntouched(before, withoutModule(during));
});
