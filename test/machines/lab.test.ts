// Goal: the lab is as strict as a cloud, so that no other test passes because of its kindness. Method: two bare machines.
import { writeFileSync } from "node:fs";
import { afterAll, beforeAll, expect, it } from "vitest";
import { helloImages } from "../../deploy/images/hello.ts";
import { packImages } from "../../deploy/images/image.ts";
import { eventually } from "../e2e/process.ts";
import { type Lab, type TestMachine, openLab } from "./lab.ts";
import { MTU } from "./switch.ts";

const FOREIGN = "192.0.2.50";
const FLOATING = "192.0.2.100";
/** The port of a server on each machine, which sends its name and more bytes than a frame has. */
const PORT = 8000;
const SERVER = `systemd-socket-activate -l ${PORT} --accept --inetd sh -c 'hostname; head -c 20000 /dev/zero'`;

let lab: Lab, a: TestMachine, b: TestMachine;

/** Returns the name of the machine that responds in full, if any. */
async function responder(client: Lab | TestMachine, address: string, source = client.address): Promise<string> {
  const { code, stdout } = await client.run(
    `curl -s --noproxy '*' -m 3 --interface ${source} telnet://${address}:${PORT}`,
  );
  return code === 0 ? stdout.split("\n")[0]! : "nobody";
}

beforeAll(async () => {
  lab = await openLab("lab");
  [a, b] = await Promise.all([lab.container("a"), lab.container("b")]);
  for (const machine of [a, b]) {
    await machine.ok(`systemd-run ${SERVER}`);
    await eventually("the server", async () => expect(await responder(lab, machine.address)).toBe(machine.name));
  }
});
afterAll(() => lab?.close());

it("passes only a machine's own two addresses, and those that a test allows", async () => {
  expect(await responder(a, b.secondAddress, a.secondAddress)).toBe("b");
  await a.ok(`ip address add ${FOREIGN}/32 dev lo`);
  await b.ok(`ip route add ${FOREIGN} via ${a.address}`);
  expect(await responder(a, b.address, FOREIGN)).toBe("nobody");
  await lab.switch.allow(FOREIGN);
  expect(await responder(a, b.address, FOREIGN)).toBe("b");
});

it("drops frames above its MTU", async () => {
  const setMtu = (bytes: number) => Promise.all([a, b].map((one) => one.ok(`ip link set eth0 mtu ${bytes}`)));
  expect(await a.ok("cat /sys/class/net/eth0/mtu")).toBe(`${MTU}\n`);
  await setMtu(MTU + 1);
  expect(await responder(a, b.address)).toBe("nobody");
  await setMtu(MTU);
  expect(await responder(a, b.address)).toBe("b");
});

it.each([
  ["a closed port", () => lab.switch.dropPort("tcp", PORT, [a, b])],
  ["a smaller MTU", () => lab.switch.limitMtu(MTU - 1, [a, b])],
])("plants %s between two machines", async (_, plant) => {
  await plant();
  expect(await responder(a, b.address)).toBe("nobody");
  expect(await responder(lab, b.address)).toBe("b");
  await lab.switch.heal();
  expect(await responder(a, b.address)).toBe("b");
});

it("delivers a floating IP only to the machine that has called the provider", async () => {
  const hook = await lab.switch.rentFloatingIp(FLOATING);
  for (const machine of [a, b]) await machine.ok(`ip address add ${FLOATING}/32 dev lo`);
  expect(await responder(lab, FLOATING)).toBe("nobody");
  for (const machine of [a, b]) {
    await machine.ok(`NODE_NAME=${machine.name} sh`, { input: hook });
    expect(await responder(lab, FLOATING)).toBe(machine.name);
  }
});

it("has a registry until a machine dies", async () => {
  const manifest = `curl -fsS --cacert /etc/ssl/certs/lab.pem -H 'Accept: application/vnd.oci.image.manifest.v1+json' https://registry.example.com/v2/hello/manifests/1`;
  writeFileSync(`${lab.dir}/hello.tar`, await packImages(await helloImages(), process.arch));
  await lab.startRegistry([`${lab.dir}/hello.tar`], [a]);
  expect(JSON.parse(await a.ok(manifest)).layers).toHaveLength(1);
  await b.kill();
  expect((await a.run(manifest)).stderr).toContain("(7)");
});
