/**
 * Goal: five projects with backups, a release and a restore run within 1 GB and one core. Method: one machine that is
 * installed from the release. Its cgroup has the limits, and also counts systemd, the commands and the page cache.
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseQuantity } from "@trireme/api";
import { BUSYBOX_IMAGE } from "@trireme/contracts";
import { cgroupRoots, memoryRoot } from "@trireme/machine";
import { expect, it, onTestFinished } from "vitest";
import { type TestMachine, openLab } from "./lab.ts";
import { install } from "./release.ts";

const MIB = 1024 ** 2;
/** What the kernel of a machine of 1 GB reports as its total. */
const TOTAL_MIB = 960;
/** A node evicts pods below 100 MiB of available memory. This one cannot measure that, so the limit is lower. */
const LIMIT_BYTES = (TOTAL_MIB - 100) * MIB;
const SAMPLE_MS = 200;
const TIMEOUT_MS = 2_400_000;

const PORTS = [8001, 8002, 8003, 8004, 8005];
/** The size of the random data in each project's volume. */
const DATA_BYTES = 50 * MIB;

function composeFile(port: number, version: string): string {
  const service = {
    image: BUSYBOX_IMAGE,
    command: ["sh", "-c", `trap exit TERM; echo ${version} >/tmp/index.html; httpd -f -p 8080 -h /tmp & wait`],
    healthcheck: { test: ["CMD", "wget", "-qO", "/dev/null", "http://127.0.0.1:8080/"], interval: "30s" },
  };
  const services = {
    db: { ...service, volumes: ["data:/data"] },
    api: { ...service, depends_on: ["db"] },
    web: { ...service, depends_on: ["api"], ports: [`${port}:8080`] },
  };
  return JSON.stringify({ services, volumes: { data: {} } });
}

/** Limits a machine to one core and to its memory, without swap. The files are those of cgroup v1 and v2. */
async function limit(machine: TestMachine, cgroup: string): Promise<void> {
  const settings = {
    "cpuset.cpus": 0,
    "memory.limit_in_bytes": LIMIT_BYTES,
    "memory.memsw.limit_in_bytes": LIMIT_BYTES,
    "memory.max": LIMIT_BYTES,
    "memory.swap.max": 0,
  };
  for (const [file, value] of Object.entries(settings)) {
    const paths = cgroupRoots().map((root) => join(root, cgroup, file));
    for (const path of paths.filter(existsSync)) writeFileSync(path, String(value));
  }
  await machine.ok(`sed -E 's/^(Mem[A-Za-z]+:).*/\\1 ${TOTAL_MIB * 1024} kB/' /proc/meminfo >/run/meminfo &&
    mount --bind /run/meminfo /proc/meminfo`);
  expect(await machine.ok("nproc")).toBe("1\n");
}

/** Returns the anonymous memory of a cgroup and its descendants. Throws if it has no memory controller. */
function anonymousBytes(cgroup: string): number {
  const text = readFileSync(join(memoryRoot()!, cgroup, "memory.stat"), "utf8");
  return Number(/^(?:total_rss|anon) (\d+)$/m.exec(text)![1]);
}

/** Counts those of the whole kernel, since the count of a cgroup v1 is removed with it. */
const oomKills = (): string => /^oom_kill (\d+)$/m.exec(readFileSync("/proc/vmstat", "utf8"))![1]!;

it("backs up, releases and restores five projects", { timeout: TIMEOUT_MS }, async ({ annotate }) => {
  const lab = await openLab("smallest");
  onTestFinished(() => lab.close());
  const machine = await lab.container("a");
  const cgroup = `${lab.cgroup}/${machine.name}`;
  await limit(machine, cgroup);
  const killsBefore = oomKills();
  let peak = anonymousBytes(cgroup);
  using _sampler = setInterval(() => (peak = Math.max(peak, anonymousBytes(cgroup))), SAMPLE_MS);

  const inProject = (port: number, script: string, input = ""): Promise<string> =>
    machine.ok(`set -e; mkdir -p site${port}; cd site${port}; ${script}`, { input });
  const release = (port: number, version: string): Promise<string> =>
    inProject(port, "cat >compose.yaml; tri apply", composeFile(port, version));
  const write = (port: number): Promise<string> =>
    inProject(port, `tri exec db -- sh -c 'head -c ${DATA_BYTES} /dev/urandom >/data/rows; sha256sum /data/rows'`);

  await install(machine);
  await machine.ok("tri server --with-node --install");
  const allocatable = await machine.ok("tri get node a -o jsonpath='{.status.allocatable.memory}'");
  expect(parseQuantity(allocatable.trim()).value).toBe(320 * MIB);
  for (const name of ["state-store", "control", "node-agent"])
    expect(await machine.ok(`cat /proc/$(pgrep -of '/${name}[.]mjs')/maps`)).toContain("libjemalloc");
  for (const port of PORTS) await release(port, "first");
  await machine.ok("mkdir /var/backups/trireme && tri backup enable /var/backups/trireme");

  for (const port of PORTS) {
    await release(port, "second");
    const saved = await write(port);
    await inProject(port, "tri backup now");
    await write(port);
    await inProject(port, "tri backup restore --yes");
    expect(await inProject(port, "tri exec db -- sha256sum /data/rows")).toBe(saved);
  }

  for (const port of PORTS) expect(await lab.ok(`curl -fsS -m 10 http://${machine.address}:${port}/`)).toBe("second\n");
  await annotate(`peak of anonymous memory: ${Math.round(peak / MIB)} of ${LIMIT_BYTES / MIB} MiB`);
  expect(oomKills(), "processes that the kernel has killed for lack of memory").toBe(killsBefore);
});
