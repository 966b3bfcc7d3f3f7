/**
 * Goal: after a reboot without apiservers, pods start under the last known policies.
 * Method: run one enforcer after another in a new network namespace, and read the kernel's rules.
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";

const SCRIPT = `
import { systemClock as clock } from "@trireme/base";
import { clusterSettings } from "@trireme/contracts";
import { runTool } from "@trireme/machine";
import { silentLogger as log } from "@trireme/telemetry";
import { PolicyEnforcer } from "./services/node-agent/src/traffic/policy/enforcer.ts";

const policy = { metadata: { namespace: "shop" }, spec: { ingress: [{ from: [{ podSelector: {} }] }] } };
async function agent(hasSynced, ...addresses) {
  const source = (...items) => ({ hasSynced, list: () => (hasSynced ? items : []), synced: Promise.resolve(), onChange() {} });
  const empty = { pods: source(), namespaces: source(), nodes: source(), services: source() };
  const informers = { ...empty, policies: source(policy), peers: source };
  const enforcer = new PolicyEnforcer({ dir: process.argv[1], informers, settings: clusterSettings, clock, log });
  const pod = (podIP) => ({ metadata: { namespace: "shop", uid: podIP }, spec: {}, status: { podIP } });
  const results = await Promise.allSettled(addresses.map((one) => enforcer.enforced(pod(one), one)));
  enforcer.stop();
  return results.map(({ status }) => status);
}
// The timers of the clock do not keep the process running.
const alive = setInterval(() => {}, 1000);
await agent(true, "10.244.1.2");
const restarted = await agent(false, "10.244.1.2", "10.244.1.3");
await runTool("nft", ["delete", "table", "ip", "trireme-policy"]);
const rebooted = await agent(false, "10.244.1.4", "10.244.1.5");
console.log(JSON.stringify({ restarted, rebooted, rules: await runTool("nft", ["list", "ruleset"]) }));
clearInterval(alive);
`;

it("installs the saved policies, but never over the rules of running pods", () => {
  const dir = mkdtempSync(join(tmpdir(), "policy-reboot-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const args = ["--net", process.execPath, "--input-type=module", "-e", SCRIPT, dir];
  const options = { cwd: join(import.meta.dirname, "../.."), encoding: "utf8", timeout: 100_000 } as const;
  const { rebooted, restarted, rules } = JSON.parse(execFileSync("unshare", args, options));
  expect(restarted).toEqual(["fulfilled", "rejected"]);
  expect(rebooted).toEqual(["fulfilled", "fulfilled"]);
  expect(rules).toMatch(/map ingress \{[^}]*10\.244\.1\.4 : goto[^}]*10\.244\.1\.5 : goto/);
  expect(rules).toMatch(/set peers-\w+ \{[^}]*\{ 10\.244\.1\.4, 10\.244\.1\.5 \}/);
}, 120_000);
