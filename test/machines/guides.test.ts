/**
 * Goal: the guides for real machines do what they say. Method: follow their pages on a laptop, against bare machines
 * with the names of the pages. The tests depend on each other.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { ROOT } from "../e2e/cluster.ts";
import { buildShopImages } from "../e2e/operations/shop/build.ts";
import { type Shell, followPage, outputOf } from "../e2e/page.ts";
import { buildPostgresImages } from "../e2e/postgres/build.ts";
import { within } from "../e2e/process.ts";
import { type Lab, type TestMachine, openLab, provideWireguard } from "./lab.ts";
import { install } from "./release.ts";

const LONG_MS = 800_000;
const HOST = "shop.example.com";
const NAMES = ["node1", "node2", "node3", "node4"];

let lab: Lab, laptop: TestMachine, machines: TestMachine[];
let issuer: ChildProcess | undefined;
let archives: string[], directory: string;

const shell: Shell = (script, input = "") => laptop.run(`set -e; cd shop\n${script}`, { input, timeoutMs: LONG_MS });
const sh = (script: string): Promise<string> => outputOf(shell, script);
const until = (what: string, check: () => Promise<unknown>): Promise<unknown> => within(300_000, what, check);
const curl = ({ address }: TestMachine): string =>
  `curl -fsS -m 20 --cacert root.pem --resolve ${HOST}:443:${address} https://${HOST}`;

beforeAll(async () => {
  archives = [await buildPostgresImages(), await buildShopImages()];
  lab = await openLab("guides");
  machines = await Promise.all(NAMES.map((name) => lab.container(name)));
  await Promise.all(machines.map(provideWireguard));
  laptop = await lab.container("laptop");
  await install(laptop);
  await laptop.ok("umask 077; cat >.ssh/id_ed25519", { input: readFileSync(lab.sshKey, "utf8") });
  for (const { name, address } of machines) {
    await laptop.ok(`echo ${address} ${name} >>/etc/hosts; ssh-keyscan -t ed25519 ${name} >>.ssh/known_hosts`);
  }
  const [, compose] = /```yaml\n([^]*?)```/.exec(readFileSync(join(ROOT, "docs/guides/web-application.md"), "utf8"))!;
  await laptop.ok("mkdir shop; cat >shop/compose.yaml", { input: compose! });
  const command = [join(import.meta.dirname, "issuer.ts"), lab.address, machines[1]!.address, lab.dir];
  issuer = spawn("nsenter", [`--net=/run/netns/${lab.netns}`, process.execPath, ...command], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  directory = String(await once(issuer.stdout!, "data"));
  for (const name of ["ca.pem", "root.pem"]) await laptop.put(`${lab.dir}/${name}`, `shop/${name}`);
});

afterAll(async () => {
  issuer?.kill();
  await lab.close();
});

it("serves the shop with a trusted certificate on each of three machines", () =>
  followPage("docs/guides/three-machines.md", shell, {
    suites: ["machines"],
    replace: { "--acme-email": `--acme-directory ${directory} --acme-ca ca.pem --acme-email` },
    after: {
      "Create the cluster": () => sh(archives.map((archive) => `tri image push ${archive}`).join("\n")),
      "Deploy the application": async () => {
        for (const machine of machines.slice(0, 3)) await until("it serves", () => sh(curl(machine)));
        expect(await sh(`${curl(machines[0]!)} -X POST`)).toBe("version 2, orders: 1\n");
      },
    },
  }));

it("recovers from the loss of the database's machine, and replaces it", async () => {
  const pods = "tri get pods -n shop -l app.kubernetes.io/name=db";
  const node = (await sh(`${pods} -o 'jsonpath={.items[0].spec.nodeName}'`)).trim();
  const [lost, survivor] = [true, false].map((isLost) => machines.find(({ name }) => (name === node) === isLost));
  await lost!.kill();
  await until("the alert", async () =>
    expect((await shell("tri status")).stdout).toMatch(/shop is down[^]*node recover/),
  );
  await followPage("docs/guides/dead-machine.md", shell, {
    suites: ["e2e", "machines"],
    replace: {
      "node2 tri node recover node1": `${survivor!.name} tri node recover ${node} --yes`,
      "--replace node1": `--replace ${node}`,
      [`curl -s https://${HOST}`]: curl(survivor!),
    },
  });
  expect((await sh("tri get nodes -o name")).match(/node\d/g)).toEqual(NAMES.filter((name) => name !== node));
  await until("the new machine serves", async () => expect(await sh(curl(machines[3]!))).toContain("orders: 1"));
});
