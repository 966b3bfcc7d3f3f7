/**
 * Goal: a cluster that follows the three-machine guide in a cloud loses no acknowledged row when a machine dies for good,
 * nor in the days after it: a release, the machine's replacement, and a reboot of each. A restore loses only what came
 * after its backup. Method: the guide's commands on a laptop, and a visitor who writes through a floating IP. The
 * registry ends before the machine does. Each test is a step, and the first failure skips the rest.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, expect, it } from "vitest";
import { helloImages } from "../../deploy/images/hello.ts";
import { layerOf, packImages } from "../../deploy/images/image.ts";
import type { Any } from "../e2e/cluster.ts";
import { expectAllTyped, followPage, outputOf } from "../e2e/page.ts";
import { within } from "../e2e/process.ts";
import { type Lab, type TestMachine, openLab } from "./lab.ts";
import { Ledger } from "./ledger.ts";
import { type Reader, prepareReader, visit, yamlOf } from "./reader.ts";

const FLOATING_IP = "192.0.2.100";
const SURVIVAL = "Let any one machine die";
/** The projects beside the shop. Each has one pod, and an image that only this pod uses. */
const PULLED = { name: "pulled", image: "registry.example.com/pulled:1", port: 8001 };
const PUSHED = { name: "pushed", image: "pushed:1", port: 8002 };

/** Additions to the shop's compose file, by the names of their files. */
const ADDITIONS = {
  uploads: `
services:
  web:
    environment: { RELEASE: "\${WEB_RELEASE:-1}" }
    depends_on: { db: { condition: service_healthy } }
    volumes: [uploads:/uploads]
    configs: [{ source: ledger, target: /app/cgi-bin/ledger, mode: 0555 }]
volumes: { uploads: {} }
configs: { ledger: { file: ledger.sh } }`,
  // Like Redis, the service keeps appending to a file in a volume that has no key of its own.
  cache: `
services:
  cache:
    image: trireme.local/hello:1
    entrypoint: [sh, -c, "trap exit TERM; while date +%s >>/data/log; do sleep 1; done"]
    restart: unless-stopped
    volumes: [cache:/data]
volumes: { cache: {} }`,
  variable: `services: { db: { environment: { RELEASE: "\${DB_RELEASE:-1}" } } }`,
  keys: yamlOf("three-machines.md", SURVIVAL),
};

let lab: Lab, reader: Reader, hook: string;
/** The members of the cluster that run. */
let machines: readonly TestMachine[];
/** The machine that dies, with the primary, the cache and the other projects. */
let lost: TestMachine;
/** Deploys the shop with its additions so far. */
let up = "tri up -f compose.yaml";
let ledger: Ledger;
/** The writes that the restore has discarded. */
let discarded: readonly number[] = [];
let hasFailed = false;

const sh = (script: string, input?: string): Promise<string> => outputOf(reader.shell, script, input);
const until = <T>(what: string, check: () => Promise<T>): Promise<T> => within(420_000, what, check);
const pods = async (options: string): Promise<Any[]> => JSON.parse(await sh(`tri get pods ${options} -o json`)).items;
const podsOf = (service: string): Promise<Any[]> => pods(`-n shop -l app.kubernetes.io/name=${service}`);

/** Runs a command that must succeed, and prints its output. */
async function type(command: string): Promise<void> {
  process.stdout.write(`$ ${command}\n${await sh(command)}\n`);
}

function follow(...only: string[]): Promise<void> {
  const replace = { "--acme-email": `${reader.acmeOptions} --address-hook assign.sh --acme-email` };
  return followPage("docs/guides/three-machines.md", reader.shell, { only, replace });
}

/** Adds a file to the shop's project. */
async function add(name: keyof typeof ADDITIONS): Promise<void> {
  await sh(`cat >${name}.yaml`, ADDITIONS[name]);
  up += ` -f ${name}.yaml`;
}

async function machineOfPrimary(): Promise<TestMachine> {
  const [primary] = await pods("-n shop -l trireme.dev/role=primary");
  return machines.find(({ name }) => name === primary.spec.nodeName)!;
}

/** Deploys while the other machines are cordoned. A placement constraint would prevent the failover. */
async function deployOn(chosen: readonly TestMachine[], command: string): Promise<void> {
  const others = machines.filter((machine) => !chosen.includes(machine));
  for (const { name } of others) await sh(`tri node cordon ${name}`);
  await type(command);
  for (const { name } of others) await sh(`tri node uncordon ${name}`);
}

async function writeImage({ name, image }: typeof PULLED): Promise<string> {
  const [hello] = await helloImages();
  const own = await layerOf([{ type: "file", path: "www/name", content: Buffer.from(`${name}\n`) }]);
  const archive = await packImages([{ ...hello!, name: image, layers: [...hello!.layers, own] }], process.arch);
  writeFileSync(`${lab.dir}/shared/${name}.tar`, archive);
  return `${lab.dir}/shared/${name}.tar`;
}

async function expectOtherProjects(address: string): Promise<void> {
  for (const { name, port } of [PULLED, PUSHED]) {
    const curl = `curl -fsS -m 5 --noproxy '*' http://${address}:${port}/name`;
    await until(`${name} at ${address}`, async () => expect(await lab.ok(curl)).toBe(`${name}\n`));
  }
}

/** Waits until all projects serve, and compares the rows with the ledger. */
async function expectNoLoss(): Promise<void> {
  expect(await ledger.missing("rows")).toEqual(discarded);
  await expectOtherProjects(FLOATING_IP);
  process.stdout.write(`${ledger.summary()}\n`);
}

/** Waits until the cluster could lose another machine. */
async function expectHealthy(): Promise<void> {
  await until("a healthy cluster", async () => {
    const { health } = JSON.parse((await reader.shell("tri status -o json")).stdout);
    // The machines of the lab share their cores.
    expect(health.problems.filter(({ id }: Any) => !id.startsWith("cpu/"))).toEqual([]);
    expect((await reader.shell("tri status --verbose")).stdout).toMatch(/^ +shop +recent writes: /m);
  });
}

beforeAll(async () => {
  lab = await openLab("replacement");
  reader = await prepareReader(lab);
  machines = reader.machines.slice(0, 3);
  await lab.startRegistry([...reader.images, await writeImage(PULLED)], machines);
  await writeImage(PUSHED);
  hook = await lab.switch.rentFloatingIp(FLOATING_IP);
});

beforeEach(({ onTestFailed, skip }) => {
  skip(hasFailed, "an earlier step has failed");
  onTestFailed(async () => {
    hasFailed = true;
    const { stdout, stderr } = await reader.shell("tri get pods -A -o wide; tri status --verbose || tri why");
    process.stdout.write(stdout + stderr);
  });
});

afterAll(async () => {
  await ledger?.stop();
  await lab?.close();
});

it("creates the cluster", async () => {
  await sh("cat >assign.sh", hook);
  await follow("Create the cluster");
});

it("deploys the shop from the registry, and checks its backups", async () => {
  await follow("Deploy the application", "Check the backups");
  for (const { address } of machines) await until("the shop", () => sh(visit(address)));
});

it("adds uploads away from the database, and a cache and two projects beside it", async () => {
  const [db] = await podsOf("db");
  lost = machines.find(({ name }) => name === db.spec.nodeName)!;
  await sh("cat >ledger.sh", readFileSync(join(import.meta.dirname, "ledger.sh"), "utf8"));
  await add("uploads");
  const survivors = machines.filter((machine) => machine !== lost);
  await deployOn(survivors, up);
  await add("cache");
  await sh(`tri image push /srv/shared/${PUSHED.name}.tar`);
  for (const { name, image, port } of [PULLED, PUSHED]) {
    const project = { services: { web: { image, ports: [`${port}:8080`], restart: "unless-stopped" } } };
    await sh(`mkdir ../${name}; cat >../${name}/compose.yaml`, JSON.stringify(project));
  }
  await deployOn([lost], `${up}; cd ../${PULLED.name}; tri up; cd ../${PUSHED.name}; tri up`);
});

it("gives the cluster one address, the database standbys, and the other volumes a limit", async () => {
  await follow(SURVIVAL);
  ledger = new Ledger(lab, (query) => visit(FLOATING_IP, `/cgi-bin/ledger?${query}`));
  await ledger.nextWrite();
  await add("variable");
  await add("keys");
  await type(up);
  await expectHealthy();
  await expectNoLoss();
});

it("serves published ports at the second address of each machine", async () => {
  for (const { secondAddress } of machines) {
    await expectOtherProjects(secondAddress);
    await sh(visit(secondAddress));
  }
});

it("goes on without a command and without the registry when the primary's machine dies", async () => {
  expect((await machineOfPrimary()).name).toBe(lost.name);
  const lostAt = Date.now() / 1000;
  await lost.kill();
  machines = machines.filter((machine) => machine !== lost);
  await expectNoLoss();
  const log = await until("the cache", async () => {
    const seconds = (await sh("tri exec cache -- cat /data/log")).trim().split("\n").map(Number);
    expect(seconds.at(-1)).toBeGreaterThan(lostAt + 10);
    return seconds;
  });
  expect(log.findLast((second) => second < lostAt)).toBeGreaterThan(lostAt - 120);
  expect(await ledger.missing("uploads")).toEqual([]);
});

it("releases the web service while the machine is down", async () => {
  await type(`WEB_RELEASE=2 ${up}`);
  expect(await ledger.read("release")).toBe("2");
  await expectNoLoss();
});

it("releases a change of the database too, or refuses it before anything stops", async () => {
  const containers = async (): Promise<string[]> =>
    (await pods("-n shop -l 'app.kubernetes.io/name in (web,db)'")).map(
      ({ metadata, status }) => `${metadata.uid} ${status.containerStatuses?.[0].containerID}`,
    );
  const before = await containers();
  const { code, stdout } = await reader.shell(`WEB_RELEASE=3 DB_RELEASE=3 ${up} 2>&1`);
  process.stdout.write(`$ ${up}\n${stdout}\n`);
  if (code !== 0) expect(await containers()).toEqual(before);
  expect(await ledger.read("release")).toBe(code === 0 ? "3" : "2");
  await expectNoLoss();
});

it("restores a backup while the machine is down, and loses only what came after it", async () => {
  const beforeBackup = await ledger.nextWrite();
  await type("tri backup now");
  const afterBackup = await ledger.nextWrite();
  await type("tri backup restore --yes");
  const afterRestore = await ledger.nextWrite();
  discarded = await ledger.missing("rows");
  for (const missing of [discarded, await ledger.missing("uploads")]) {
    expect(missing).toContain(afterBackup);
    expect(missing.filter((number) => number <= beforeBackup || number >= afterRestore)).toEqual([]);
  }
  await expectNoLoss();
});

it("replaces the machine with one command", async () => {
  const replacement = reader.machines[3]!;
  await type(`tri cluster add root@${replacement.name} --replace ${lost.name} --address-hook assign.sh --yes`);
  machines = [...machines, replacement];
  expect((await sh("tri get nodes -o name")).match(/node\d/g)).toEqual(machines.map(({ name }) => name));
  await expectHealthy();
  await expectNoLoss();
});

it.each([0, 1, 2])("reboots machine %i, and loses neither a row nor an upload", async (index) => {
  const machine = machines[index]!;
  const missingUploads = await ledger.missing("uploads");
  await machine.reboot();
  await expectOtherProjects(machine.address);
  await expectHealthy();
  await expectNoLoss();
  expect(await ledger.missing("uploads")).toEqual(missingUploads);
});

it("has typed each block of the manual that names this file", expectAllTyped);
