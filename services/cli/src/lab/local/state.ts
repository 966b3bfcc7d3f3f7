import { closeSync, constants, existsSync, openSync, readFileSync, readdirSync, statSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";
import { TriremeError, errorFrom, ignoringSync } from "@trireme/base";
import { PORTS, readHostFile } from "@trireme/machine";
import { mkdirPrivate, writePrivateFile } from "@trireme/pki";
import { readRoutes } from "../../shared/addresses/ranges.ts";
import { listenError } from "../../shared/doctor/ports.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { type ClusterPlan, type ClusterShape, planCluster } from "./cluster-plan.ts";
import { chooseLoopbackSubnet } from "./drivers/loopback.ts";
import { chooseSubnet } from "./network/subnet.ts";

/** The variable hides the clusters of a machine from tests. */
export const SYSTEM_STATE_ROOT = process.env.TRIREME_STATE_DIR ?? "/var/lib/trireme";

/** State directory for all local clusters of this user. */
export const STATE_ROOT =
  process.getuid?.() === 0
    ? SYSTEM_STATE_ROOT
    : path.resolve(
        process.env.XDG_STATE_HOME || `${process.env.HOME ?? process.env.USERPROFILE ?? ""}/.local/state`,
        "trireme",
      );

export function clusterFile(name: string): string {
  return `${STATE_ROOT}/${name}/cluster.json`;
}

/** Returns the shape of an existing cluster. Unlike its plan, the shape does not depend on the files of its hosts. */
export function readShape(name: string): ClusterShape {
  return JSON.parse(readFileSync(clusterFile(name), "utf8")) as ClusterShape;
}

/** Returns the plan of an existing cluster. */
export function findCluster(name: string): ClusterPlan | undefined {
  return existsSync(clusterFile(name)) ? planCluster(readShape(name), STATE_ROOT, readHostFile) : undefined;
}

/** Returns the plan of an existing cluster. Throws NotFound. */
export function readCluster(name: string): ClusterPlan {
  const plan = findCluster(name);
  if (plan !== undefined) return plan;
  requireReadable(name);
  const others = clusterNames();
  const hint = others.length === 0 ? "there are no local clusters" : `existing clusters: ${others.join(", ")}`;
  throw cliError("no-cluster", `no local cluster "${name}" (${hint})`, {
    place: `${STATE_ROOT}/${name}`,
    fix: `create it with ./tri up${name === "local" ? "" : ` --cluster ${name}`}`,
  });
}

/** Throws if this user may not read the local clusters of root, which would otherwise appear not to exist. */
export function requireReadable(name: string): void {
  statSync(`${SYSTEM_STATE_ROOT}/${name}/cluster.json`, { throwIfNoEntry: false });
}

/** Returns the names of all local clusters on this machine. */
export function clusterNames(): string[] {
  if (!existsSync(STATE_ROOT)) return [];
  return readdirSync(STATE_ROOT).filter((name) => existsSync(clusterFile(name)));
}

/** Creates the state directory. Throws with a fix if this user cannot. */
function createStateRoot(): void {
  try {
    mkdirPrivate(STATE_ROOT);
  } catch (cause) {
    if (STATE_ROOT === SYSTEM_STATE_ROOT) throw cause;
    const fix = "set XDG_STATE_HOME to a folder that this user can write";
    throw cliError("permission-denied", errorFrom(cause).message, { place: STATE_ROOT, fix, cause });
  }
}

export function writeShape(shape: ClusterShape): void {
  if (!existsSync(STATE_ROOT)) createStateRoot();
  writePrivateFile(clusterFile(shape.name), `${JSON.stringify(shape, null, 2)}\n`);
}

/** Chooses a free subnet and free ports for a new cluster. */
export async function createShape(
  name: string,
  size: Pick<ClusterShape, "driver" | "servers" | "nodes" | "small" | "combined" | "offline" | "diskBytes">,
): Promise<ClusterShape> {
  const others = clusterNames().map(readShape);
  const taken = new Set(others.map(({ index }) => index));
  // With the driver docker, the subnet is chosen again in the container.
  const routes = (size.driver ?? "native") === "native" ? await readRoutes() : [];
  const shape = {
    name,
    ...(size.driver === "loopback" ? await chooseLoopbackSubnet(taken) : chooseSubnet(taken, routes)),
    ...size,
    ...(size.servers === 0 ? { added: [] } : {}),
    ...(await freePorts(others)),
  };
  planCluster(shape, STATE_ROOT);
  return shape;
}

/** Number of ports to try. */
const PORT_TRIES = 400;

/** The ports are adjacent, because gRPC clients derive their port from the address in a kubeconfig. */
async function freePorts(others: readonly ClusterShape[]): Promise<{ httpsPort: number; grpcPort: number }> {
  const taken = new Set(others.flatMap((shape) => [shape.httpsPort, shape.grpcPort]));
  const isFree = async (port: number) => !taken.has(port) && (await listenError(port, "127.0.0.1")) === undefined;
  const last = PORTS.https + PORT_TRIES;
  for (let port: number = PORTS.https; port < last; port++) {
    if ((await isFree(port)) && (await isFree(port + 1))) return { httpsPort: port, grpcPort: port + 1 };
  }
  throw new TriremeError(
    "ServiceUnavailable",
    `no two adjacent ports from ${PORTS.https} to ${last} are free on 127.0.0.1`,
  );
}

/** The flag of open(2) on macOS that takes an exclusive lock. Node has no name for it. */
const O_EXLOCK = 0x20;

/** The lock of macOS, which has no abstract sockets. Each user has a temporary folder there. */
function tryLockFile(file: string): (() => void) | undefined {
  const fd = ignoringSync("EAGAIN", () => openSync(file, constants.O_CREAT | constants.O_NONBLOCK | O_EXLOCK, 0o600));
  return fd === undefined ? undefined : () => closeSync(fd);
}

/**
 * Tries to take a lock by listening on an abstract socket, so the lock leaves no file behind and is freed when the
 * process exits. Returns a release function, or undefined if another process holds the lock.
 */
export function tryLock(name: string): Promise<(() => void) | undefined> {
  if (process.platform === "darwin") return Promise.resolve(tryLockFile(`${tmpdir()}/trireme-${name}.lock`));
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy());
    server.once("error", (error: NodeJS.ErrnoException) => {
      if (error.code === "EADDRINUSE") resolve(undefined);
      else reject(errorFrom(error));
    });
    // Each user has clusters of their own.
    server.listen(`\0trireme-${process.getuid?.() || ""}${name}`, () => {
      server.unref();
      resolve(() => void server.close());
    });
  });
}
