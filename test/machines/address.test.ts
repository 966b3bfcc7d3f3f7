// Goal: one address serves a site and the API while any machine fails, also without the control plane's majority and
// after a power cut of all. Method: `tri cluster create` on three servers and a node with ufw. The lab is the client.
import { writeFileSync } from "node:fs";
import type { Node } from "@trireme/api";
import { afterAll, beforeAll, expect, it } from "vitest";
import { eventually } from "../e2e/process.ts";
import { type Lab, type TestMachine, openLab, provideWireguard } from "./lab.ts";
import { install } from "./release.ts";

const ADDRESS = "192.0.2.100";
const NEXT = "192.0.2.101";
const DIR = "/var/lib/trireme/host";
const EXCLUDED = "node.kubernetes.io/exclude-from-external-load-balancers";
const PROJECT = `services:
  web: { image: "trireme.local/hello:1", ports: ["8000:8080"], deploy: { mode: global }, x-trireme: { host: web.example } }`;
const HOOK = `#!/bin/sh\n[ ! -e /run/provider-down ] && echo "$VIRTUAL_IP $NODE_PUBLIC_ADDRESS" >/run/moved`;

let lab: Lab;
let a: TestMachine, b: TestMachine, c: TestMachine, d: TestMachine;

/** Runs `tri` on `a` with the context that `tri cluster create` has written there. */
const withContext = (args: string): Promise<string> => a.ok(`tri ${args} --context trireme-trireme`);
const curl = (url: string): Promise<string> =>
  lab.ok(`curl -fsS --noproxy '*' --connect-timeout 0.3 -m 5 --cacert ${lab.dir}/ca.crt -H 'Host: web.example' ${url}`);
const hasApi = (address = ADDRESS) => eventually("the API", () => curl(`https://${address}:6443/livez`));

async function serves(address = ADDRESS): Promise<void> {
  await hasApi(address);
  for (const port of [80, 8000]) await eventually(`port ${port}`, () => curl(`http://${address}:${port}/`));
}

/** Returns the only one of the machines that has the address. */
function holderOf(machines: readonly TestMachine[], address = ADDRESS): Promise<TestMachine> {
  return eventually("one holder", async () => {
    const listed = await Promise.all(machines.map((one) => one.ok(`ip -oneline address show to ${address}`)));
    const holders = machines.filter((_, index) => listed[index] !== "");
    expect(holders.map(({ name }) => name)).toHaveLength(1);
    return holders[0]!;
  });
}

const ranHook = (machine: TestMachine, address = ADDRESS): Promise<void> =>
  eventually("the hook", async () =>
    expect(await machine.ok("cat /run/moved")).toBe(`${address} ${machine.address}\n`),
  );

beforeAll(async () => {
  lab = await openLab("address");
  await lab.switch.allow(ADDRESS, NEXT);
  [a, b, c, d] = await Promise.all([lab.container("a"), lab.container("b"), lab.container("c"), lab.container("d")]);
  await Promise.all([a, b, c, d].map(install));
  await Promise.all([a, b, c, d].map(provideWireguard));
  await Promise.all([b, d].map((one) => one.ok("apt-get install -y ufw && ufw allow 22/tcp && ufw --force enable")));
  await a.put(lab.sshKey, ".ssh/id_ed25519");
  await a.ok(
    `chmod 600 .ssh/id_ed25519; ssh-keyscan -t ed25519 ${[a, b, c, d].map((one) => one.address).join(" ")} >.ssh/known_hosts`,
  );
  await a.ok("cat >hook", { input: HOOK });
  await a.ok("cat >compose.yaml", { input: PROJECT });
});
afterAll(() => lab?.close());

it("warns that a site depends on one machine, until the cluster has a virtual IP", async () => {
  const create = `tri cluster create ${[a, b, c].map((one) => `root@${one.address}`).join(" ")} --node root@${d.address}`;
  expect((await a.run(`${create} --virtual-ip ${b.address}`)).stderr).toContain("it belongs to b");
  await a.ok(create, { timeoutMs: 800_000 });
  await withContext("up -p web");
  expect(await withContext("status")).toContain("depends on one machine");

  await a.ok("tri cluster set network.virtual-ip-api=published");
  await a.ok(`${create} --virtual-ip ${ADDRESS} --address-hook hook`);
  expect(await a.ok("cat .kube/config")).toContain(`https://${ADDRESS}:6443`);
  expect(await b.ok("tri cluster kubeconfig --export")).toContain(`https://${ADDRESS}:6443`);
  expect(await withContext("up -p web")).toContain(`http://${ADDRESS}:8000`);
  writeFileSync(`${lab.dir}/ca.crt`, await a.ok(`cat ${DIR}/pki/ca.crt`));
  await serves();
  const holder = await holderOf([a, b, c, d]);
  await ranHook(holder);
  expect(await withContext("status")).toContain(`${holder.name} holds the address ${ADDRESS}`);
  await lab.ok(`exec 3<>/dev/tcp/${ADDRESS}/6444`);
  expect((await lab.run(`timeout 5 bash -c 'exec 3<>/dev/tcp/${ADDRESS}/22'`)).code).not.toBe(0);
});

it("keeps the address where it is while the holder's agent restarts", async () => {
  const holder = await holderOf([a, b, c, d]);
  await holder.ok(`rm /run/moved; kill -KILL $(grep -oP '"pid": ?\\K\\d+' ${DIR}/run/agent.pid)`);
  await ranHook(holder);
  expect(await holderOf([a, b, c, d])).toBe(holder);
});

it("moves the address and runs the hook when its holder loses power, and does not move it back", async () => {
  for (let round = 0; round < 2; round++) {
    const lost = await holderOf([a, b, c, d]);
    const others = [a, b, c, d].filter((one) => one !== lost);
    for (const one of others) await one.ok("rm -f /run/moved");
    const started = performance.now();
    await lost.kill();
    await hasApi();
    process.stdout.write(
      `the API responds ${Math.round(performance.now() - started)} ms after the loss of ${lost.name}\n`,
    );
    await serves();
    const next = await holderOf(others);
    await ranHook(next);
    await lost.boot();
    await eventually("the machine serves again", () => curl(`http://${lost.address}:8000/`));
    expect(await holderOf([a, b, c, d])).toBe(next);
  }
});

it("has one holder again after a cut holder has returned", async () => {
  const cut = await holderOf([a, b, c, d]);
  const rules = (hook: string): string =>
    `chain ${hook} { type filter hook ${hook} priority -400; meta l4proto udp drop; }`;
  await cut.ok(`nft 'table ip cut { ${rules("input")}; ${rules("output")}; }'`);
  const next = await holderOf([a, b, c, d].filter((one) => one !== cut));
  await cut.ok("nft delete table ip cut");
  expect(await holderOf([a, b, c, d])).toBe(next);
  await serves();
});

it("raises an alert while the hook fails, and retries it", async () => {
  const holder = await holderOf([a, b, c, d]);
  await holder.ok(`touch /run/provider-down ${DIR}/address-hook`);
  const alert = `the address hook of ${holder.name} has failed`;
  await eventually("the alert", async () => expect(await withContext("status")).toContain(alert));
  await holder.ok("rm /run/provider-down /run/moved");
  await ranHook(holder);
});

it("serves the API from a node that is no server, also when a server is dead", async () => {
  const label = (labels: object): Promise<string> => {
    const nodes = ["a", "b", "c"].map((name) =>
      JSON.stringify({ apiVersion: "v1", kind: "Node", metadata: { name, labels } }),
    );
    return a.ok("tri apply -f -", { input: nodes.join("\n---\n") });
  };
  await label({ [EXCLUDED]: "true" });
  await eventually("d holds it", async () => expect((await holderOf([a, b, c, d])).name).toBe("d"));
  await serves();
  await c.kill();
  await eventually("the API at each attempt", async () => {
    for (let i = 0; i < 20; i++) await curl(`https://${ADDRESS}:6443/livez`);
  });
  await label({});
});

it("moves the address while the control plane has no majority", async () => {
  await eventually("the nodes are candidates again", async () => {
    const { items } = JSON.parse(await a.ok("tri get nodes a b -o json")) as { items: Node[] };
    for (const { status } of items) expect(status?.conditions?.map(({ type }) => type)).toContain("AddressHolder");
  });
  await b.kill();
  await serves();
  await d.kill();
  expect(await holderOf([a])).toBe(a);
  await serves();
});

it("serves the address after a power cut of all machines", async () => {
  await a.kill();
  await Promise.all([a, b, c, d].map((one) => one.boot()));
  await serves();
  await ranHook(await holderOf([a, b, c, d]));
});

it("changes the address, and drops it while the hook goes on", async () => {
  await a.ok(`tri cluster set network.virtual-ip=${NEXT}`);
  await serves(NEXT);
  await a.ok("tri cluster set network.virtual-ip=");
  await ranHook(await holderOf([a, b, c, d], "127.84.0.1"), "");
  for (const one of [a, b, c, d]) expect(await one.ok("ip address")).not.toMatch(/192\.0\.2\.10[01]/);
});

it("registers a node for a cloud controller", async () => {
  const [e, token] = await Promise.all([lab.container("e"), a.ok("tri token create")]);
  await provideWireguard(e);
  await install(e);
  const cloud = "--cloud-provider external --provider-id lab://e";
  await e.ok(`tri agent --join https://${a.address}:6443 --token ${token.trim()} ${cloud} --install`);
  const { spec } = JSON.parse(await a.ok("tri get node e -o json")) as Node;
  expect(spec?.providerID).toBe("lab://e");
  expect(spec?.taints?.map(({ key }) => key)).toContain("node.cloudprovider.kubernetes.io/uninitialized");
});
