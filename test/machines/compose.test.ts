/**
 * Goal: the data that survives under docker compose survives under Trireme. Method: Debian's Docker and docker-compose
 * run on one machine, and Trireme on another. Both take the same projects through the same steps. After each step the
 * test lists the files in the container, and then appends to them. Trireme's list must contain every line of Docker's.
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { sleep } from "@trireme/base";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { ROOT } from "../e2e/cluster.ts";
import { must, within } from "../e2e/process.ts";
import { BUILD_IMAGES, IMAGES, PROJECTS, type Project } from "./compose/projects.ts";
import { type Lab, type TestMachine, openLab } from "./lab.ts";
import { install } from "./release.ts";

const SLOW = { timeoutMs: 600_000 };
const FIRST_PORT = 10_000;
/** Selects the cluster on the other machine. */
const REMOTE = "export KUBECONFIG=/root/remote.kubeconfig";

interface Engine {
  /** The machine that has the project's folder and runs the commands. */
  readonly client: () => TestMachine;
  readonly server: () => TestMachine;
  readonly commands: Readonly<Record<"up" | "restart" | "down", string>>;
}

let lab: Lab;
let docker: TestMachine, trireme: TestMachine;

const TRI = { up: "tri apply", restart: "tri restart app", down: "tri down -f ." };
const ENGINES = {
  docker: {
    client: () => docker,
    server: () => docker,
    commands: { up: "docker compose up -d", restart: "docker compose restart app", down: "docker compose down" },
  },
  local: { client: () => trireme, server: () => trireme, commands: TRI },
  remote: { client: () => docker, server: () => trireme, commands: TRI },
} satisfies Record<string, Engine>;

/** Builds PostgreSQL's image from Debian's packages. Returns the archive. */
async function buildPostgres(): Promise<string> {
  const cache = join(ROOT, ".tools/images/machines-compose");
  mkdirSync(cache, { recursive: true });
  const builder = join(ROOT, "deploy/images/build-folder.ts");
  await must(process.execPath, [builder, join(import.meta.dirname, "compose"), cache], SLOW);
  return join(cache, "images.tar");
}

beforeAll(async () => {
  lab = await openLab("compose");
  [docker, trireme] = await Promise.all([lab.container("docker"), lab.container("trireme")]);
  const [archive] = await Promise.all([buildPostgres(), install(docker), install(trireme)]);
  await docker.put(archive, "/var/tmp/postgres.tar");
  await Promise.all([
    trireme.ok("tri server --with-node --install", SLOW),
    docker.ok(`apt-get install -y docker.io docker-cli docker-compose\n${BUILD_IMAGES}`, SLOW),
  ]);
  await docker.ok("cat >remote.kubeconfig", { input: await trireme.ok("tri kubeconfig --export") });
  await docker.ok(`${REMOTE}; docker load -i /var/tmp/postgres.tar && tri image push ${IMAGES.join(" ")}`, SLOW);
});

afterAll(() => lab?.close());

let ports = FIRST_PORT;

/** One project under one engine. */
class Deployment {
  readonly #engine: Engine;
  readonly #project: Project;
  readonly #folder: string;
  readonly #prefix: string;
  readonly #port = ports++;
  #boot = "";

  constructor(engine: keyof typeof ENGINES, name: string) {
    this.#engine = ENGINES[engine];
    this.#project = PROJECTS[name]!;
    this.#folder = `/var/srv/${engine}-${name}`;
    this.#prefix = `set -e; ${engine === "remote" ? REMOTE : ":"}; mkdir -p ${this.#folder}; cd ${this.#folder}`;
  }

  /** Takes the project through its life. Returns the files in the container after each step. */
  async run(): Promise<Map<string, string[]>> {
    const { up, restart, down } = this.#engine.commands;
    const steps = {
      up: () => this.#type(`${this.#project.setup ?? ""}\n${this.#writeFile(1, "a")}\n${up}`),
      restart: () => this.#type(restart),
      crash: () => this.#inNewProcess("(sleep 1; killall -KILL httpd) >/dev/null 2>&1 &"),
      "changed image": () => this.#type(`${this.#writeFile(2, "a")}\n${up}`),
      "changed file": () => this.#type(`${this.#writeFile(2, "b")}\n${up}`),
      "down and up": () => this.#type(`${down}; ${up}`),
    };
    const seen = new Map<string, string[]>();
    for (const [step, act] of Object.entries(steps)) {
      await act();
      seen.set(step, await this.#observeAndWrite(step));
    }
    await this.#type(`${down} --volumes`);
    seen.set("folder", await this.#listFolder());
    return seen;
  }

  #writeFile(tag: number, setting: string): string {
    const { app, services, volumes } = this.#project;
    const more = {
      image: `${app.image ?? "plain"}:${tag}`,
      restart: "unless-stopped",
      ports: [`${this.#port}:8080`],
      environment: { SETTING: setting },
    };
    return `echo '${JSON.stringify({ services: { ...services, app: { ...app, ...more } }, volumes })}' >compose.yaml`;
  }

  /** Waits for a new process, lists its files with owner, mode and checksum, and then records the step in them. */
  async #observeAndWrite(step: string): Promise<string[]> {
    const { writes = ["/data"], reads = [] } = this.#project;
    this.#boot = await within(SLOW.timeoutMs, `a new process after ${step} of ${this.#folder}`, async () => {
      const [boot = ""] = (await this.#inContainer("echo $BOOT")).split("\n");
      expect(boot).not.toBe(this.#boot);
      return boot;
    });
    const append = (path: string): string =>
      `if [ -d ${path} ]; then echo ${step} >"${path}/${step}"; else echo ${step} >>${path}; fi`;
    const script = ['echo "version $VERSION$SETTING"', listing([...writes, ...reads]), ...writes.map(append)];
    return (await this.#inNewProcess(script.join("\n"))).split("\n");
  }

  async #listFolder(): Promise<string[]> {
    return (await this.#type(`rm compose.yaml; ${listing(["."])}`)).trim().split("\n");
  }

  #type(script: string): Promise<string> {
    return this.#engine.client().ok(`${this.#prefix}\n${script}`, SLOW);
  }

  /** After a rolling update, the old pod responds until the node has seen its deletion. It does not run the script. */
  async #inNewProcess(script: string): Promise<string> {
    for (const deadline = Date.now() + SLOW.timeoutMs; Date.now() < deadline; await sleep(100)) {
      const output = await this.#inContainer(`[ $BOOT = ${this.#boot} ] || { echo replaced; exit; }\n${script}`);
      if (!output.startsWith("replaced\n")) return output;
    }
    throw new Error(`the process ${this.#boot} of ${this.#folder} no longer responds`);
  }

  async #inContainer(script: string): Promise<string> {
    const url = `${this.#engine.server().address}:${this.#port}/cgi-bin/sh`;
    // After a crash the new process can respond before its endpoint is removed and added again.
    const curl = "curl -fsS -m 60 --noproxy '*' --retry-connrefused --retry 60 --retry-delay 1";
    const output = await lab.ok(`${curl} --data-binary @- ${url}`, { input: script });
    expect(output).toMatch(/exit 0\n$/);
    return output.trim();
  }
}

/** Prints the owner and mode of each file, and the checksum of its content. Links count as the files they refer to. */
function listing(paths: readonly string[]): string {
  const find = `find -L ${paths.join(" ")}`;
  return `${find} -exec stat -L -c '%n %u:%g %a' {} +; ${find} -type f -exec md5sum {} +`;
}

/** Expects that Trireme has all lines of Docker after each step. */
function expectKept(reference: Map<string, string[]>, actual: Map<string, string[]>): void {
  for (const [step, lines] of reference) {
    const found = actual.get(step)!;
    // A new volume is writable for all users, unless the image has a folder in its place.
    const isKept = (line: string): boolean =>
      [line, line.replace(/ 0:0 755$/, " 0:0 777")].some((one) => found.includes(one));
    expect(
      lines.filter((line) => !isKept(line)),
      `after ${step}:\n${found.join("\n")}\n`,
    ).toEqual([]);
  }
}

describe.concurrent("keeps what docker compose keeps", () => {
  it.each(Object.keys(PROJECTS))("%s", async (name) => {
    const run = (engine: keyof typeof ENGINES): Promise<Map<string, string[]>> => new Deployment(engine, name).run();
    const copiesFolder = ["bind-full", "bind-user", "bind-file", "bind-read-only"].includes(name);
    const [reference, local, remote] = await Promise.all([run("docker"), run("local"), copiesFolder && run("remote")]);
    expect(reference.get("changed file")).not.toEqual(reference.get("changed image"));
    expectKept(reference, local);
    // A cluster on other machines writes to its copy of the folder.
    reference.delete("folder");
    if (remote) expectKept(reference, remote);
  });
});

describe("PostgreSQL with 200 MB that docker compose has written", () => {
  const QUERY = `psql -Atc "select count(*), sum(hashtext(body)) from notes"`;
  const MOUNTS = { folder: "./pgdata:/var/lib/postgresql/data", volume: "data:/var/lib/postgresql/data", image: "" };
  const healthcheck = { test: ["CMD", "pg_isready"], interval: "1s", retries: 600 };
  const rows = new Map<string, string>();

  it.each(Object.entries(MOUNTS))(
    "is written with the mount `%s`, and not stopped without consent",
    async (name, mount) => {
      const db = { image: "postgres:15", restart: "always", volumes: mount ? [mount] : [], healthcheck };
      const insert = `create table notes as select i, repeat(md5(i::text), 30) as body from generate_series(1, 200000) i`;
      const output = await docker.ok(
        `set -e; mkdir -p /var/srv/${name}; cd /var/srv/${name}
      echo '${JSON.stringify({ services: { db }, ...(name === "volume" && { volumes: { data: {} } }) })}' >compose.yaml
      docker compose up -d --wait
      docker compose exec -T db psql -Atc "${insert}" -c checkpoint -c "select pg_table_size('notes') > 200e6" | grep -x t
      docker compose exec -T db ${QUERY}`,
        SLOW,
      );
      rows.set(name, output.replace(/^t\n/, ""));
      expect(rows.get(name)).toMatch(/^200000\|/);
      const refused = await docker.run(`${REMOTE}; cd /var/srv/${name}; tri image push postgres:15 && tri apply`, SLOW);
      expect(refused.code, refused.stderr).not.toBe(0);
      expect(refused.stderr).toContain("confirm with --yes");
      expect(await docker.ok(`cd /var/srv/${name}; docker compose exec -T db ${QUERY}`)).toBe(rows.get(name));
    },
  );

  it("has all rows on a cluster of other machines", async () => {
    const node = await lab.container("node");
    await install(node);
    const token = (await trireme.ok("tri token create")).trim();
    await node.ok(`tri agent --join ${trireme.address} --token ${token} --install`, SLOW);
    for (const name of Object.keys(MOUNTS)) {
      const script = `${REMOTE}; cd /var/srv/${name}; tri apply --yes >&2 && tri exec -T db ${QUERY}`;
      expect(await docker.ok(script, SLOW)).toBe(rows.get(name));
    }
    await Promise.all([node.kill(), trireme.kill()]);
  });

  it("has all rows on the local cluster", async () => {
    await docker.ok("tri up --small --offline && tri image push postgres:15", SLOW);
    for (const name of Object.keys(MOUNTS)) {
      expect(await docker.ok(`cd /var/srv/${name}; tri up >&2 && tri exec -T db ${QUERY}`, SLOW)).toBe(rows.get(name));
    }
  });
});
