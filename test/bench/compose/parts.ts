/** The measurements of the benchmark. The machines take turns, unless they only wait. */
import { randomUUID } from "node:crypto";
import { globSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { sleep } from "@trireme/base";
import { cgroupRoots, processesIn } from "@trireme/machine";
import { expectThat, must } from "../../e2e/process.ts";
import { cgroupCpuSeconds } from "../report/cpu.ts";
import { ROUNDS } from "../report/figures.ts";
import { BASE_IMAGE, BROKEN, CRASH_PATH, type Site } from "./application.ts";
import type { Machine } from "./machines.ts";

export interface Run {
  readonly machines: readonly Machine[];
  readonly folder: string;
  /** Records one round of a figure. Less is better. */
  readonly record: (machine: Machine, figure: string, value: number, unit?: string) => void;
}

const SHOP: Site = { name: "shop", port: 24_000, version: "1", intervalSeconds: 5 };
const VISIT_PAUSE_MS = 40;
const IDLE_SECONDS = 30;
const SITES = 20;

const secondsSince = (start: number): number => (performance.now() - start) / 1000;

async function timed(action: () => Promise<unknown>): Promise<number> {
  const start = performance.now();
  await action();
  return secondsSince(start);
}

/** Returns the identity of the process that responds on a new connection, if one does. */
function visit({ address }: Machine, { port }: Site, path = "/"): Promise<string | undefined> {
  return fetch(`http://${address}:${port}${path}`, { signal: AbortSignal.timeout(250) })
    .then((response) => response.text())
    .catch(() => undefined);
}

/** Waits until a process other than `old` responds. */
async function served(machine: Machine, site: Site, old?: string, pauseMs = VISIT_PAUSE_MS): Promise<string> {
  const start = performance.now();
  for (; ; await sleep(pauseMs)) {
    const identity = await visit(machine, site);
    if (identity && identity !== old) return identity;
    expectThat(secondsSince(start) < 400, `${machine.system} does not serve ${site.name}`);
  }
}

async function deploy(machine: Machine, site: Site): Promise<void> {
  const { code, stderr } = await machine.up(site);
  expectThat((code !== 0) === (site.version === BROKEN), `${machine.system} exited with ${code}: ${stderr}`);
}

/** Returns the seconds without a response until `signal` aborts. */
async function outage(machine: Machine, site: Site, signal: AbortSignal): Promise<number> {
  let seconds = 0;
  while (!signal.aborted) {
    const start = performance.now();
    await sleep(VISIT_PAUSE_MS);
    if ((await visit(machine, site)) === undefined) seconds += secondsSince(start);
  }
  return seconds;
}

/** Deploys the shop from a Dockerfile three times, and returns that site. `suffix` ends the name of each figure. */
async function builds({ folder, record }: Run, machine: Machine, suffix = ""): Promise<Site> {
  const context = join(folder, "context");
  mkdirSync(context, { recursive: true });
  writeFileSync(join(context, "Dockerfile"), `FROM ${BASE_IMAGE}\nCOPY source /source\n`);
  const site = { ...SHOP, web: { build: context, image: `${machine.system.toLowerCase()}-web` } };
  const time = async (figure: string) => record(machine, figure + suffix, await timed(() => deploy(machine, site)));
  for (const figure of ["first build of 200 MB", "one changed file"]) {
    writeFileSync(join(context, "source"), randomUUID());
    await time(figure);
  }
  await time("unchanged up with build");
  return site;
}

/** The builds of {@link deploys}, for engines with the containerd image store. */
export async function containerd(run: Run): Promise<void> {
  for (const machine of run.machines.filter(({ system }) => system !== "Swarm")) {
    await deploy(machine, SHOP);
    await builds(run, machine, ", containerd store");
  }
}

export async function deploys(run: Run): Promise<void> {
  const { machines, record } = run;
  for (const machine of machines) {
    const time = async (figure: string, site: Site) =>
      record(machine, figure, await timed(() => deploy(machine, site)));
    await time("first up", SHOP);
    await time("unchanged up", SHOP);
    const visitor = new AbortController();
    const downtime = outage(machine, SHOP, visitor.signal);
    await time("one changed variable", { ...SHOP, version: "2" }).finally(() => visitor.abort());
    record(machine, "outage of that release", await downtime);
    if (machine.system !== "Swarm") {
      const built = await builds(run, machine);
      for (const args of [["ps"], ["logs"], ["exec", "-T", "web", "true"]])
        record(machine, args[0]!, await timed(() => machine.command(built, ...args)));
    }
    await time("a failed release is reported", { ...SHOP, version: BROKEN });
    record(machine, "down", await timed(() => machine.command(SHOP, "down", "--volumes")));
  }
}

/** Each round has a site of its own, which crashes five times, each after at least 15 s of service. */
export async function crashes({ machines, record }: Run): Promise<void> {
  const cases = sitesOf(ROUNDS, SHOP).flatMap((site) => machines.map((machine) => ({ machine, site })));
  for (const { machine, site } of cases) await deploy(machine, site);
  const crash = async ({ machine, site }: (typeof cases)[number]): Promise<number> => {
    const old = await served(machine, site);
    return timed(() => visit(machine, site, CRASH_PATH).then(() => served(machine, site, old)));
  };
  for (let count = 1; count < 5; count++) {
    await sleep(15_000);
    await Promise.all(cases.map(crash));
  }
  await sleep(15_000);
  for (const one of cases) record(one.machine, "outage at the fifth crash", await crash(one));
}

const sitesOf = (length: number, site: Site): Site[] =>
  Array.from({ length }, (_, index) => ({ ...site, name: `site${index}`, port: site.port + index }));

export async function idle({ machines, record }: Run): Promise<void> {
  await sleep(2 * IDLE_SECONDS * 1000);
  const measure = async (machine: Machine): Promise<void> => {
    const cpu = cgroupCpuSeconds(machine.cgroup);
    const bytes = await bytesWritten(machine);
    await sleep(IDLE_SECONDS * 1000);
    const cores = (cgroupCpuSeconds(machine.cgroup) - cpu) / IDLE_SECONDS;
    const bytesPerSecond = ((await bytesWritten(machine)) - bytes) / IDLE_SECONDS;
    record(machine, "empty machine: CPU", 100 * cores, "% of a core");
    record(machine, "empty machine: writes", (bytesPerSecond * 86_400) / 1e9, "GB a day");
    record(machine, "empty machine: memory", megabytesOf(machine), "MB");
  };
  for (let round = 0; round < ROUNDS; round++) await Promise.all(machines.map(measure));
}

async function bytesWritten({ data }: Machine): Promise<number> {
  const device = (await must("mountpoint", ["--fs-devno", data])).trim();
  // The seventh field counts written sectors: see the kernel's Documentation/block/stat.rst.
  return 512 * Number(readFileSync(`/sys/dev/block/${device}/stat`, "utf8").trim().split(/\s+/)[6]);
}

/** Returns the proportional set size. */
function megabytesOf({ cgroup }: Machine): number {
  const texts = [...processesIn(cgroup)].map((pid) => readFileSync(`/proc/${pid}/smaps_rollup`, "utf8"));
  return texts.reduce((sum, text) => sum + Number(/^Pss:\s+(\d+)/m.exec(text)![1]), 0) / 1024;
}

/** Only one machine is on at a time, since the health checks of one would slow the others. */
export async function reboots({ machines: all, record }: Run): Promise<void> {
  // Swarm does not restart containers. It replaces their tasks, which `tri bench swarm` measures.
  const machines = all.filter(({ system }) => system !== "Swarm");
  const sites = sitesOf(SITES, { ...SHOP, intervalSeconds: 30 });
  for (const machine of machines) {
    await Promise.all(sites.map((site) => deploy(machine, site)));
    await machine.powerOff();
    limitToOneCore(machine);
  }
  for (let round = 0; round < ROUNDS; round++) {
    for (const machine of machines) {
      const returns = Promise.all(sites.map((site) => timed(() => served(machine, site, undefined, 250))));
      const [seconds] = await Promise.all([returns, machine.powerOn()]);
      record(machine, `reboot on one core: first of ${SITES} sites`, Math.min(...seconds));
      record(machine, `reboot on one core: last of ${SITES} sites`, Math.max(...seconds));
      await machine.powerOff();
    }
  }
}

function limitToOneCore({ cgroup }: Machine): void {
  const files = globSync(cgroupRoots().map((root) => `${root}${cgroup}/**/cpuset.cpus`));
  expectThat(files.length > 0, `${cgroup} lacks the controller cpuset`);
  // In cgroup v1, a group must have all CPUs of its children.
  for (const file of files.toSorted((a, b) => b.length - a.length)) writeFileSync(file, "0");
}
