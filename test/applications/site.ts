import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Any } from "../e2e/cluster.ts";
import { type Finished, type RunOptions, expectThat, must } from "../e2e/process.ts";
import type { Lab, TestMachine } from "../machines/lab.ts";
import { install } from "../machines/release.ts";
import { Shell } from "../machines/shell.ts";
import type { Application, Edit } from "./application.ts";

export const PROJECTS = join(import.meta.dirname, "projects");
export const VIRTUAL_IP = "192.0.2.100";
const COMMAND_MS = 800_000;
const BUILD_MS = 1_800_000;

/** A user's terminal in a folder of a machine. It prints each command with its output. */
class Terminal extends Shell {
  readonly machine: TestMachine;
  readonly #prefix: string;

  constructor(machine: TestMachine, prefix: string) {
    super();
    this.machine = machine;
    this.#prefix = prefix;
  }

  async run(script: string, options?: RunOptions): Promise<Finished> {
    process.stdout.write(`${this.machine.name}$ ${script}\n`);
    const done = await this.machine.run(`set -e; ${this.#prefix}\n{ ${script}\n} 2>&1`, {
      timeoutMs: COMMAND_MS,
      ...options,
    });
    process.stdout.write(done.stdout + done.stderr);
    return done;
  }
}

/** One application in a lab: three machines for the cluster, and Docker on the first or on a fourth. */
export class Site {
  /** On the machine that runs Docker. */
  readonly docker: Terminal;
  /** On the first machine of the cluster. */
  readonly tri: Terminal;
  readonly #lab: Lab;
  readonly #name: string;
  readonly #nodes: readonly TestMachine[];

  constructor(lab: Lab, name: string, nodes: readonly TestMachine[], old: TestMachine) {
    const enter = `cd ${folderOf(name)}`;
    this.docker = new Terminal(old, enter);
    this.tri =
      old === nodes[0] ? this.docker : new Terminal(nodes[0]!, `${enter}; export DOCKER_HOST=ssh://${old.address}`);
    this.#lab = lab;
    this.#name = name;
    this.#nodes = nodes;
  }

  async createCluster(): Promise<void> {
    const { machine } = this.tri;
    const addresses = this.#nodes.map(({ address }) => address);
    await this.#lab.switch.allow(VIRTUAL_IP);
    await Promise.all(this.#nodes.map(install));
    await machine.ok("umask 077; cat >.ssh/id_ed25519", { input: readFileSync(this.#lab.sshKey, "utf8") });
    await machine.ok(`ssh-keyscan -t ed25519 ${addresses.join(" ")} ${this.docker.machine.address} >.ssh/known_hosts`);
    await machine.ok("apt-get install -y --no-install-recommends docker-cli docker-compose");
    const machines = addresses.map((address) => `root@${address}`).join(" ");
    await this.tri.ok(`tri cluster create ${machines} --virtual-ip ${VIRTUAL_IP} --backups --encryption none`);
  }

  /** Writes the application's compose.yaml, with these edits. */
  async writeCompose(...edits: readonly Edit[]): Promise<void> {
    await this.tri.machine.ok(`cat >${folderOf(this.#name)}/compose.yaml`, { input: composeOf(this.#name, ...edits) });
  }

  /** Drains and uncordons the machines in turn. A drain that would stop a service fails, since nobody confirms it. */
  async drainEach(afterEach: () => Promise<unknown>): Promise<void> {
    for (const { name } of this.#nodes) {
      await this.tri.ok(`tri node drain ${name}; tri node uncordon ${name}`);
      await afterEach();
    }
  }

  /** Moves the volumes of a service to a machine that runs no pod of the project. */
  async moveApart(service: string): Promise<void> {
    const used = new Set((await this.#pods()).map(({ spec }) => spec.nodeName));
    const { name } = this.#nodes.find((node) => !used.has(node.name))!;
    await this.tri.ok(`tri volume move ${service} --to ${name}`);
  }

  /** Returns the machine that runs a service, or its primary. */
  async machineOf(service: string): Promise<TestMachine> {
    const pods = (await this.#pods()).filter(({ metadata }) => metadata.labels?.["app.kubernetes.io/name"] === service);
    const pod = pods.find(({ metadata }) => metadata.labels["trireme.dev/role"] === "primary") ?? pods[0];
    return this.#nodes.find(({ name }) => name === pod.spec.nodeName)!;
  }

  /** Returns what the first machine that responds knows about a failure. */
  async diagnose(): Promise<string> {
    const commands = `tri status --verbose; tri get pods -A -o wide; tri why
      tri events -A --types warning --verbose; tri logs -p ${this.#name} --tail 30`;
    for (const node of this.#nodes) {
      const { stdout } = await node.run(commands);
      if (stdout !== "") return stdout;
    }
    return (await this.docker.machine.run(`cd ${folderOf(this.#name)}; docker compose logs --tail 40`)).stdout;
  }

  async #pods(): Promise<Any[]> {
    return JSON.parse(await this.tri.machine.ok(`tri get pods -n ${this.#name} -o json`)).items;
  }
}

/** Boots the machines, and gives them Docker, a registry with the application's images, and its folder. */
export async function prepareSite(lab: Lab, name: string, application: Application): Promise<Site> {
  const layouts = await buildImages(composeOf(name) + composeOf(name, application.goodRelease));
  const nodes = await Promise.all(["node1", "node2", "node3"].map((node) => lab.container(node)));
  const old = application.origin === "ssh" ? await lab.container("old") : nodes[0]!;
  await lab.startRegistry(layouts, [...new Set([...nodes, old])]);
  await old.ok("apt-get update && apt-get install -y --no-install-recommends docker.io docker-cli docker-compose", {
    timeoutMs: COMMAND_MS,
  });
  for (const machine of new Set([nodes[0]!, old])) {
    await machine.ok(`mkdir -p /var/srv && cp -r ${join(PROJECTS, name)} ${folderOf(name)}`);
  }
  return new Site(lab, name, nodes, old);
}

/** Builds the images that compose files name, and returns their OCI layouts. */
async function buildImages(text: string): Promise<string[]> {
  const layouts: string[] = [];
  for (const image of new Set(text.match(/(?<=^ +image: )\S+/gm))) {
    layouts.push((await must(join(import.meta.dirname, "build-image.sh"), [image], { timeoutMs: BUILD_MS })).trim());
  }
  return layouts;
}

function composeOf(name: string, ...edits: readonly Edit[]): string {
  let text = readFileSync(join(PROJECTS, name, "compose.yaml"), "utf8");
  for (const [from, to] of edits) {
    expectThat(text.includes(from), `the compose file of ${name} lacks "${from}"`);
    text = text.replaceAll(from, () => to);
  }
  return text;
}

/** Only /var of a lab's machine is not an overlay. */
function folderOf(name: string): string {
  return `/var/srv/${name}`;
}
