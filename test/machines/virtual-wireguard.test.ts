/**
 * Goal: the encrypted pod network holds with the WireGuard of Debian's kernel, and with a `wg` that AppArmor confines.
 * Method: the tests of integration/encryption.ts in one emulated machine, with a bundle of the agent's route sync.
 */
import { join } from "node:path";
import { build } from "esbuild";
import { afterAll, beforeAll, expect, it } from "vitest";
import { WIREGUARD_PROBE } from "../../services/cli/src/admin/cluster/encryption.ts";
import { testEncryption } from "../integration/encryption.ts";
import { type Lab, type TestMachine, openLab } from "./lab.ts";

/** Emulation is about ten times slower than the processor. */
const SLOW = { timeoutMs: 800_000 };
/** Like the profile of Ubuntu 26.04, this one lets `wg` open keys only in /etc/wireguard. */
const PROFILE = `include <tunables/global>
profile wg /usr/bin/wg flags=(attach_disconnected) {
  include <abstractions/base>
  capability net_admin,
  network,
  /usr/bin/wg mr,
  /etc/wireguard/** r,
}`;

let lab: Lab;
let vm: TestMachine;

beforeAll(async () => {
  lab = await openLab("wireguard");
  const outfile = join(lab.dir, "harness.mjs");
  await build({
    entryPoints: [join(import.meta.dirname, "../integration/routes-harness.ts")],
    outfile,
    bundle: true,
    platform: "node",
    format: "esm",
    banner: { js: 'const require = process.getBuiltinModule("module").createRequire(import.meta.url);' },
  });
  vm = await lab.virtualMachine("vm");
  await vm.put(outfile, "harness.mjs");
  await vm.put(process.execPath, "node");
  await vm.ok("chmod +x node && apt-get update", SLOW);
  await vm.ok("apt-get install -y --no-install-recommends libatomic1 nftables tcpdump wireguard-tools", SLOW);
  await vm.ok("apparmor_parser --replace", { ...SLOW, input: PROFILE });
}, 1_800_000);

afterAll(() => lab?.close());

it("passes the check of `tri cluster create` only if the module can be loaded", async () => {
  await vm.ok("echo 'install wireguard /bin/false' >/etc/modprobe.d/test.conf");
  expect(await vm.ok(WIREGUARD_PROBE)).toContain("Unknown device type");
  await vm.ok("rm /etc/modprobe.d/test.conf");
  expect(await vm.ok(WIREGUARD_PROBE)).toBe("");
});

it("control: AppArmor denies wg the node's key file", async () => {
  expect((await vm.run("wg set none private-key node1/wireguard.key")).stderr).toContain("fopen: Permission denied");
});

testEncryption({ run: (script) => vm.ok(script, SLOW), harness: "./node harness.mjs" });
