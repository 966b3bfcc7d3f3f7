import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, mkdirSync, openSync, readFileSync, readdirSync, rmSync, rmdirSync, writeFileSync } from "node:fs";
import { createConnection } from "node:net";
import { basename, join } from "node:path";
import { must, run, eventually, within } from "../e2e/process.ts";

/** A running Docker engine. */
export interface Engine {
  /** The value of DOCKER_HOST. */
  readonly url: string;
  readonly isPrivate: boolean;
  /** Assigns the test process an address on a Docker bridge. A no-op unless the engine is private. */
  reach(bridge: string, address: string): Promise<void>;
  /** Stops a private engine and deletes its data. Other engines keep running. */
  stop(): Promise<void>;
}

/** Data directory of the private engine (images, volumes, containers). Deleted when the engine stops. */
const DIR = "/var/lib/trireme-chaos";
/** Host end of the veth pair into the engine's network namespace. */
const LINK = "trichaos0";
/** CPU shares above the default, so that concurrent builds do not delay heartbeats. */
const CPU_SHARES = 8 * 1024;
const START_MS = 60_000;

/** Returns the engine at DOCKER_HOST or at the default socket, or starts a private one. */
export async function openEngine(): Promise<Engine> {
  const usual = process.env.DOCKER_HOST ?? "unix:///var/run/docker.sock";
  if (await responds(usual)) {
    return { url: usual, isPrivate: false, reach: () => Promise.resolve(), stop: () => Promise.resolve() };
  }
  return startPrivateEngine(DIR);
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
 * `network` is the path of its network namespace.
 */
export async function startPrivateEngine(dir: string, settings = {}): Promise<Engine & { readonly network: string }> {
  const name = basename(dir);
  const socket = `${dir}/docker.sock`;
  if (await responds(`unix://${socket}`)) throw new Error(`another run uses the engine at ${socket}`);
  await removeLeftovers(dir);
  mkdirSync(dir, { recursive: true, mode: 0o700 });
  makeCgroup(name);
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
  // containerd shims create their sockets in /run/containerd.
  const boot = `set -e
mount --make-rprivate /
mkdir -p /run/containerd
mount -t tmpfs tmpfs /run/containerd
ip link set lo up
exec dockerd --config-file ${dir}/daemon.json`;
  const log = openSync(`${dir}/dockerd.log`, "a");
  // dockerd is killed when this process ends.
  const own = ["unshare", "--mount", "--pid", "--fork", "--net", "--ipc", "--mount-proc", "--kill-child"];
  const child = spawn("setpriv", ["--pdeathsig", "KILL", ...own, "sh", "-c", boot], {
    stdio: ["ignore", log, log],
    detached: true,
  });
  const failed = new Promise<never>((_, reject) => {
    child.once("error", reject).once("exit", (code) => {
      reject(new Error(`dockerd ended with ${code}: ${readFileSync(`${dir}/dockerd.log`, "utf8").slice(-2_000)}`));
    });
  });
  failed.catch(() => undefined);
  const url = `unix://${socket}`;
  const stop = async (): Promise<void> => {
    const gone = new Promise((resolve) => child.once("exit", resolve));
    if (child.exitCode === null && child.kill("SIGKILL")) await gone;
    await removeLeftovers(dir);
  };
  const ready = within(START_MS, "dockerd responds", async () => {
    if (!(await responds(url))) throw new Error(readFileSync(`${dir}/dockerd.log`, "utf8").slice(-500));
  });
  try {
    await Promise.race([ready, failed]);
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    url,
    isPrivate: true,
    network: `/proc/${child.pid}/ns/net`,
    reach: (bridge, address) => reach(child, bridge, address),
    stop,
  };
}

/** Connects the root namespace with the engine's bridge through a veth pair. */
async function reach(child: ChildProcess, bridge: string, address: string): Promise<void> {
  const inside = readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, "utf8").trim().split(" ")[0]!;
  const enter = ["--net", "--target", inside, "ip"];
  await must("ip", ["link", "add", LINK, "type", "veth", "peer", "name", "root", "netns", inside]);
  await must("nsenter", [...enter, "link", "set", "root", "master", bridge, "up"]);
  await must("ip", ["addr", "add", address, "dev", LINK]);
  await must("ip", ["link", "set", LINK, "up"]);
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

/**
 * Deletes a private engine's files, cgroups and link, including those left by a killed run. The engine must have
 * exited.
 */
async function removeLeftovers(dir: string): Promise<void> {
  const name = basename(dir);
  await run("ip", ["link", "del", LINK]);
  await eventually("the engine's cgroups are empty", () => cgroupRoots().forEach((it) => removeGroups(join(it, name))));
  await eventually(`${dir} can be removed`, () => rmSync(dir, { recursive: true, force: true }));
}

function removeGroups(path: string): void {
  if (!existsSync(path)) return;
  for (const entry of readdirSync(path, { withFileTypes: true })) {
    if (entry.isDirectory()) removeGroups(join(path, entry.name));
  }
  rmdirSync(path);
}
