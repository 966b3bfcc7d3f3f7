// Measures the anonymous memory of one machine before, and some minutes after, each of two series of releases.
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ignoringSync, sleep } from "@trireme/base";
import { BUSYBOX_IMAGE } from "@trireme/contracts";
import { processesIn } from "@trireme/machine";
import { CLUSTER, ROOT, status, triOk } from "../../e2e/cluster.ts";
import { expectThat, must } from "../../e2e/process.ts";
import { printFigure } from "../report/figures.ts";

const RELEASES = Number(process.env["TRIREME_BENCH_RELEASES"] ?? 1000);
const QUIET_MINUTES = Number(process.env["TRIREME_BENCH_QUIET_MINUTES"] ?? 10);
const MINUTE_MS = 60_000;
const RELEASE_TIMEOUT_MS = 300_000;

/** They are released side by side. */
const PROJECTS = 4;

/** For each series, the largest ratio of the memory after its rest to the memory before its start. */
const GOALS = [1.4, 1.1];

const ALL = "all processes";

/** Megabytes by process, and of {@link ALL}. */
type Reading = ReadonlyMap<string, number>;

interface Machine {
  readonly cgroup: string;
  readonly pids: Readonly<Record<string, number>>;
  /** Deploys a version of the project with this number, and waits for the release. */
  readonly release: (project: number, version: number) => Promise<unknown>;
}

function composeFile(project: number, version: number): string {
  const web = {
    image: BUSYBOX_IMAGE,
    command: ["sh", "-c", "hostname >/tmp/index.html; exec httpd -f -p 8080 -h /tmp"],
    environment: { VERSION: String(version) },
    ports: [`${29_700 + project}:8080`],
    stop_grace_period: "0s",
    deploy: { update_config: { monitor: "0s" } },
  };
  return JSON.stringify({ services: { web } });
}

async function startMachine(folder: string): Promise<Machine> {
  await triOk("up", "--small");
  const { kubeconfig, nodes, servers } = await status();
  const { name, pids } = nodes[0]!;
  const env = { KUBECONFIG: kubeconfig, TRIREME_CLUSTER: CLUSTER, TRIREME_NO_BUILD: "1" };
  const release = (project: number, version: number): Promise<string> => {
    const cwd = join(folder, `site${project}`);
    mkdirSync(cwd, { recursive: true });
    writeFileSync(join(cwd, "compose.yaml"), composeFile(project, version));
    return must(join(ROOT, "tri"), ["apply"], { cwd, env, timeoutMs: RELEASE_TIMEOUT_MS });
  };
  return { cgroup: `/trireme/${CLUSTER}/${name}`, pids: { ...servers[0]!.pids, ...pids }, release };
}

/** Returns 0 for a process that has exited. */
function megabytesOf(pid: number): number {
  const text = ignoringSync(["ENOENT", "ESRCH"], () => readFileSync(`/proc/${pid}/smaps_rollup`, "utf8"));
  return Number(/^Anonymous:\s+(\d+)/m.exec(text ?? "")?.[1] ?? 0) / 1024;
}

/** Throws if a process has restarted, which would also have returned its memory. */
function read({ cgroup, pids }: Machine): Reading {
  const all = processesIn(cgroup);
  for (const [name, pid] of Object.entries(pids)) expectThat(all.has(pid), `${name} has restarted`);
  const reading = new Map(Object.entries(pids).map(([name, pid]) => [name, megabytesOf(pid)]));
  const total = [...all].reduce((sum, pid) => sum + megabytesOf(pid), 0);
  return reading.set(ALL, total);
}

function print(state: string, reading: Reading, before: Reading | undefined, details?: object): void {
  for (const [name, value] of reading) {
    const line = { bench: "memory", figure: `${name}, ${state}`, unit: "MB anonymous", value };
    printFigure({ ...line, baseline: before?.get(name), details: name === ALL ? details : undefined });
  }
}

/** Releases the versions from `first` to `last`, each in one of the projects. */
async function releaseAll({ release }: Machine, first: number, last: number): Promise<void> {
  const releaseProject = async (_: unknown, project: number): Promise<void> => {
    for (let version = first + project; version <= last; version += PROJECTS) await release(project, version);
  };
  await Promise.all(Array.from({ length: PROJECTS }, releaseProject));
}

export async function measureReleases(): Promise<void> {
  await using folder = await mkdtempDisposable(join(tmpdir(), "trireme-bench-"));
  const machine = await startMachine(folder.path);
  await releaseAll(machine, 1 - PROJECTS, 0);
  await sleep(Math.min(1, QUIET_MINUTES) * MINUTE_MS);
  let before = read(machine);
  const jemalloc = readFileSync(`/proc/${machine.pids["control"]}/maps`, "utf8").includes("libjemalloc");
  print(`with ${PROJECTS} projects`, before, undefined, { jemalloc });
  for (const [index, goal] of GOALS.entries()) {
    const total = (index + 1) * RELEASES;
    const started = performance.now();
    await releaseAll(machine, total - RELEASES + 1, total);
    print(`after ${total} releases`, read(machine), before, { seconds: (performance.now() - started) / 1000 });
    await sleep(QUIET_MINUTES * MINUTE_MS);
    const after = read(machine);
    const reached = after.get(ALL)! <= goal * before.get(ALL)!;
    print(`${QUIET_MINUTES} minutes after ${total} releases`, after, before, { goal, reached });
    before = after;
  }
}
