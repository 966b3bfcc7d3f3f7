import { spawn } from "node:child_process";
import { existsSync, mkdirSync, openSync, readFileSync, readdirSync, rmSync, rmdirSync, writeFileSync } from "node:fs";
import { createConnection } from "node:net";
import { basename, join } from "node:path";
import { systemPath } from "@trireme/machine";
import { eventually, must, within } from "../e2e/process.ts";
import { ROOT } from "../runner/files.ts";

/** A Docker engine of a test. */
export interface Engine {
  /** The value of DOCKER_HOST. */
  readonly url: string;
  /** The path of the engine's network namespace. */
  readonly network: string;
  /** The process ID of dockerd. */
  readonly pid: number;
  /** Kills the engine and its containers as a power cut does. */
  readonly powerOff: () => Promise<void>;
  /** Starts it again, in new namespaces. */
  readonly powerOn: () => Promise<void>;
  /** Kills the engine and its containers, and deletes its data. */
  stop(): Promise<void>;
}

/** CPU shares above the default, so that concurrent builds do not delay heartbeats. */
const CPU_SHARES = 8 * 1024;
const COMPOSE_VERSION = "5.5.1";
const START_MS = 60_000;

/** Returns the path of conda-forge's docker-compose, which is downloaded once. Debian 12 has only version 1. */
export async function composePath(): Promise<string> {
  const dir = join(ROOT, `.tools/docker-compose-${COMPOSE_VERSION}`);
  const path = join(dir, "bin/docker-compose");
  const args = ["create", "-qy", "-p", dir, "--override-channels", "-c", "conda-forge"];
  if (!existsSync(path))
    await must("micromamba", [...args, `docker-compose=${COMPOSE_VERSION}`], { timeoutMs: 240_000 });
  return path;
}

async function responds(url: string): Promise<boolean> {
  const path = url.replace(/^unix:\/\//, "");
  if (path === url || !existsSync(path)) return false;
  return new Promise((resolve) => {
    const socket = createConnection(path);
    socket.setTimeout(2_000, () => socket.destroy()).once("error", () => resolve(false));
    socket.once("data", (data) => resolve(/^HTTP\/1\.\d 200/.test(String(data)))).once("close", () => resolve(false));
    socket.write("GET /_ping HTTP/1.0\r\n\r\n");
  });
}

/**
 * Starts dockerd in its own process, mount, network and IPC namespaces: its processes end with it, and neither its
 * mounts nor its bridge affect the machine. It sets no firewall rules, since containers of one bridge reach each other
 * without them. Its containers' cgroup has the name of `dir`, and `settings` override its daemon.json.
 * `setup` is a command that runs in the namespaces before dockerd. Its processes find the network namespace of this process at `dir`/outer-network.
 */
export async function startPrivateEngine(dir: string, settings = {}, setup = ":"): Promise<Engine> {
  const name = basename(dir);
  const socket = `${dir}/docker.sock`;
  if (await responds(`unix://${socket}`)) throw new Error(`another run uses the engine at ${socket}`);
  await removeLeftovers(dir);
  mkdirSync(dir, { recursive: true, mode: 0o711 });
  const config = {
    "data-root": `${dir}/data`,
    "exec-root": `${dir}/exec`,
    pidfile: `${dir}/dockerd.pid`,
    hosts: [`unix://${socket}`],
    bridge: "none",
    iptables: false,
    "ip-forward": false,
    "ip-masq": false,
    "userland-proxy": false,
    "storage-driver": "overlay2",
    "cgroup-parent": `/${name}`,
    "log-opts": { "max-size": "20m" },
    ...settings,
  };
  writeFileSync(`${dir}/daemon.json`, JSON.stringify(config));
  const url = `unix://${socket}`;
  let daemon = await startDaemon(dir, url, setup);
  return {
    url,
    get network() {
      return `/proc/${daemon.pid}/ns/net`;
    },
    get pid() {
      return daemon.pid;
    },
    async powerOff() {
      await daemon.kill();
      await removeCgroup(name);
      for (const path of [config["exec-root"], config.pidfile]) rmSync(path, { recursive: true, force: true });
    },
    async powerOn() {
      daemon = await startDaemon(dir, url, setup);
    },
    async stop() {
      await daemon.kill();
      await removeLeftovers(dir);
    },
  };
}

/** Returns the `setup` that gives the engine in `dir` a link to this machine only, and its address (RFC 2544). */
export function linkToMachine(dir: string, index: number): { address: string; setup: string[] } {
  const link = basename(dir);
  const address = `198.18.${index + 1}.2`;
  const outer = `nsenter --net=${dir}/outer-network`;
  const setup = [
    `${outer} ip link del ${link} 2>/dev/null || true`,
    `${outer} ip link add ${link} up type veth peer name eth0 netns $$`,
    `${outer} ip address add 198.18.${index + 1}.1/30 dev ${link}`,
    `ip address add ${address}/30 dev eth0`,
    "ip link set eth0 up",
  ];
  return { address, setup };
}

async function startDaemon(dir: string, url: string, setup: string) {
  makeCgroup(basename(dir));
  // containerd shims create their sockets in /run/containerd.
  const boot = `set -e
mount --make-rprivate /
mkdir -p /run/containerd
mount -t tmpfs tmpfs /run/containerd
touch ${dir}/outer-network
mount --bind /proc/self/ns/net ${dir}/outer-network
exec unshare --net sh -ec 'ip link set lo up; ${setup}; exec dockerd --config-file ${dir}/daemon.json'`;
  const log = openSync(`${dir}/dockerd.log`, "a");
  // dockerd is killed when this process ends.
  const own = ["unshare", "--mount", "--pid", "--fork", "--ipc", "--mount-proc", "--kill-child"];
  const child = spawn("setpriv", ["--pdeathsig", "KILL", ...own, "sh", "-c", boot], {
    stdio: ["ignore", log, log],
    detached: true,
    // Docker runs the containerd of its own packages.
    env: { ...process.env, PATH: systemPath() },
  });
  const failed = new Promise<never>((_, reject) => {
    child.once("error", reject).once("exit", (code) => {
      reject(new Error(`dockerd ended with ${code}: ${readFileSync(`${dir}/dockerd.log`, "utf8").slice(-2_000)}`));
    });
  });
  failed.catch(() => undefined);
  const kill = async (): Promise<void> => {
    const gone = new Promise((resolve) => child.once("exit", resolve));
    if (child.exitCode === null && child.kill("SIGKILL")) await gone;
  };
  const ready = within(START_MS, "dockerd responds", async () => {
    if (!(await responds(url))) throw new Error(readFileSync(`${dir}/dockerd.log`, "utf8").slice(-500));
  });
  try {
    await Promise.race([ready, failed]);
  } catch (error) {
    await kill();
    await removeLeftovers(dir);
    throw error;
  }
  const pid = readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, "utf8").trim();
  return { pid: Number(pid), kill };
}

/** Returns the mounted cgroup hierarchies. */
function cgroupRoots(): string[] {
  return readFileSync("/proc/mounts", "utf8")
    .split("\n")
    .map((line) => line.split(" "))
    .flatMap(([, path = "", type]) => (type === "cgroup" || type === "cgroup2" ? [path] : []));
}

function makeCgroup(name: string): void {
  for (const root of cgroupRoots()) {
    const shares = join(root, name, "cpu.shares");
    if (!existsSync(join(root, "cpu.shares"))) continue;
    mkdirSync(join(root, name), { recursive: true });
    writeFileSync(shares, String(CPU_SHARES));
  }
}

/** Deletes the files and cgroups of an engine that has exited, including those left by a killed run. */
async function removeLeftovers(dir: string): Promise<void> {
  await removeCgroup(basename(dir));
  await eventually(`${dir} can be removed`, () => rmSync(dir, { recursive: true, force: true }));
}

async function removeCgroup(name: string): Promise<void> {
  await eventually("the engine's cgroups are empty", () => cgroupRoots().forEach((it) => removeGroups(join(it, name))));
}

function removeGroups(path: string): void {
  if (!existsSync(path)) return;
  for (const entry of readdirSync(path, { withFileTypes: true })) {
    if (entry.isDirectory()) removeGroups(join(path, entry.name));
  }
  rmdirSync(path);
}
