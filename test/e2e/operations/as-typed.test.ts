/**
 * Goal: the README's first command works with default settings, and leaves the rest of the machine alone. Method: run it
 * without TRIREME_OFFLINE, in network and mount namespaces that have no way out. Only the cluster's name differs from
 * the default, because cgroups are shared with the machine.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { ROOT } from "../cluster.ts";
import { must } from "../process.ts";
import { NEIGHBOUR, SHARED_STATE, expectUntouched } from "../shared-state.ts";

const COMMAND = /^```sh\n(.*?) +#/m.exec(readFileSync(join(ROOT, "README.md"), "utf8"))![1]!;
const COMMAND_MS = 240_000;

/** The default route leads to a bridge without ports. */
const NETWORK = `ip link set lo up; ip link add eth0 up type bridge; ip address add 192.0.2.2/24 dev eth0
  ip route add default via 192.0.2.1`;

/** Creates the namespaces. Returns a function that runs a script in them. */
async function startMachine(mounts: string): Promise<(script: string) => Promise<string>> {
  const lib = mkdtempSync("/var/tmp/trireme-typed-");
  const setup = `mount --bind ${lib} /var/lib; ${mounts}; ${NETWORK}; echo started; exec cat`;
  const holder = spawn("unshare", ["--mount", "--net", "sh", "-ec", setup], { stdio: ["pipe", "pipe", "inherit"] });
  await once(holder.stdout, "data");
  const enter = [`--target=${holder.pid}`, "--mount", "--net", `--wdns=${ROOT}`];
  const environment = ["env", "-i", `PATH=${process.env.PATH}`, "HOME=/root", "TRIREME_CLUSTER=typed"];
  const sh = (script: string) =>
    must("nsenter", [...enter, ...environment, "sh", "-c", script], { timeoutMs: COMMAND_MS });
  onTestFinished(async () => {
    await sh("./tri down --purge").finally(() => holder.kill());
    rmSync(lib, { recursive: true });
  });
  return sh;
}

it.each([
  ["private, as in a container", "mkdir -p /run/netns; mount -t tmpfs netns /run/netns"],
  ["shared, as under systemd", "mount -t tmpfs run /run; mount --make-rshared /"],
])("serves the demo where mounts are %s", async (_, mounts) => {
  const sh = await startMachine(mounts);
  const before = await sh(`${NEIGHBOUR} && ${SHARED_STATE}`);
  const output = await sh(`${COMMAND} 2>&1`);
  expect(output).toContain("driver native");
  expect(await sh(`curl -fsS -m 30 ${/^http:\S+/m.exec(output)?.[0]}`)).toMatch(/^web-/);
  expect(await sh("ip -n tri-typed-fabric link show uplink")).toContain("LOWER_UP");
  expectUntouched(before, await sh(SHARED_STATE));

  // Without its link, the subnet must not follow the default route.
  expect(await sh("ip link del tri1 && ! ip route get 172.30.1.11 2>&1")).toContain("No route to host");
  await sh("./tri down --purge");
  expect(await sh(SHARED_STATE)).toBe(before);
});
