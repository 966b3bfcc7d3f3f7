/**
 * Goal: a machine on a public address that gets a second one has an encrypted pod network, and `tri` reports when it has
 * none. Method: `tri cluster add` on two containers with wireguard-go. The tests depend on each other.
 */
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, it } from "vitest";
import { eventually } from "../e2e/process.ts";
import { type Lab, type TestMachine, openLab, provideWireguard } from "./lab.ts";
import { install, releaseDir } from "./release.ts";

const WARNING = "the traffic between their pods is not encrypted";

let lab: Lab, a: TestMachine, b: TestMachine;
let add: string;

const expectPodNetwork = (): Promise<void> =>
  eventually("the pod network", async () =>
    expect((await b.run("tri doctor")).stdout).toMatch(/^ok +pod to pod on a /m),
  );

beforeAll(async () => {
  lab = await openLab("encryption");
  [a, b] = await Promise.all([lab.container("a"), lab.container("b")]);
  await provideWireguard(a);
  await install(a);
  await a.ok("umask 077; cat >.ssh/id_ed25519", { input: readFileSync(lab.sshKey, "utf8") });
  await a.ok(`ssh-keyscan -t ed25519 ${a.address} ${b.address} >.ssh/known_hosts; tri server --with-node --install`);
  add = `tri cluster add --via root@${a.address} --node root@${b.address} --release ${await releaseDir()}`;
});

afterAll(() => lab?.close());

it("refuses a machine without WireGuard, and changes none", async () => {
  await provideWireguard(b);
  await b.ok("chmod -x /usr/bin/wireguard-go");
  const { stderr } = await a.run(add);
  await b.ok("chmod +x /usr/bin/wireguard-go");
  expect(stderr).toMatch(/lacks WireGuard[^]*--encryption\s+none[^]*no machine was changed/);
  expect(await a.ok("tri cluster set network.encryption")).toContain("=none");
});

it("enables WireGuard before the second machine joins", async () => {
  await a.ok("systemd-run -u links ip monitor link");
  expect(await a.ok(`${add} 2>&1`)).toContain("WireGuard encrypts");
  await expectPodNetwork();
  const links = await a.ok("journalctl -u links");
  expect(links).toContain("trireme-wg");
  expect(links).not.toContain("trireme-vxlan");
  expect(await a.ok("tri status")).not.toContain(WARNING);
});

it("warns if the owner chooses no encryption", async () => {
  expect(await a.ok(`${add} --encryption none 2>&1`)).toContain(WARNING);
  expect(await a.ok("tri status")).toContain(WARNING);
  await expectPodNetwork();
});

it("keeps packets for pods and Services on a machine that boots while the API is down", async () => {
  await a.kill();
  await b.reboot();
  await eventually("the agent", () => b.ok("ss -Hltn | grep :10250"));
  for (const address of ["10.244.0.7", "10.96.0.7"])
    expect(await b.ok(`ip route get ${address}`)).toContain("trireme-sink");
});
