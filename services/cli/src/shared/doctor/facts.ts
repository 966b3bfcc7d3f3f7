import { X509Certificate } from "node:crypto";
import {
  closeSync,
  existsSync,
  fsyncSync,
  openSync,
  readFileSync,
  readdirSync,
  rmSync,
  statfsSync,
  writeSync,
} from "node:fs";
import { request } from "node:https";
import { release } from "node:os";
import path from "node:path";
import { BACKUP_GATEWAY_PORT } from "@trireme/api";
import { errorFrom, pollUntil } from "@trireme/base";
import {
  PORTS,
  type Ranges,
  findFirewalls,
  findProgram,
  inspectKernel,
  inspectPrograms,
  knownServers,
  readHostFile,
  removedReason,
} from "@trireme/machine";
import type { HostRole, ServerAddress } from "@trireme/pki";
import { probePort } from "@trireme/system";
import { readRoutes } from "../addresses/ranges.ts";
import { machineDamage } from "../addresses/store-damage.ts";
import type { Facts, ServerFact } from "./checks.ts";
import { countFencedPods } from "./fencing.ts";
import { isUp } from "./installation-checks.ts";
import { isMember, probeMembers } from "./quorum.ts";
import { type Installation, hasServiceRules, readInstallation } from "./installation.ts";
import { type NetworkFact, mayConverge } from "./network-checks.ts";
import { checkOwnNetwork } from "./network.ts";
import { readPerimeter } from "./perimeter.ts";
import { type RequiredPort, takenIngressPorts, takenPorts } from "./ports.ts";
import { containerObstacle } from "./privileges.ts";
import { readSystem } from "./programs.ts";
import { readSecurityModules } from "./security-modules.ts";

/** Number of timed writes; the median is used. */
const SYNCS = 15;
const BLOCK_BYTES = 4096;
const RESPONSE_TIMEOUT_MS = 3_000;
const RETRY_MS = 2_000;
const DAY_MS = 86_400_000;

/** The start delay of the controllers (5 s), the expiry of their Lease (7 s), and the catch-up of their caches (10 s). */
const CONTROLLERS_START_MS = 22_000;
/** The longest backoff of the agent's informers. */
const WATCH_BACKOFF_MS = 5_000;
/** The minimum interval between reloads of haproxy (3 s), and the timeout for its start (15 s). */
const HAPROXY_START_MS = 18_000;
/**
 * Time for the Ingress to follow a restart. Unlike the other paths, it depends on the controllers: the Service proxy
 * forwards port 80 only while the EndpointSlice `ingress-nodes` lists the node as ready at its current address, and the
 * ingress controller updates that slice after the Node. Haproxy must also listen on that address.
 */
const CONVERGENCE_MS = CONTROLLERS_START_MS + WATCH_BACKOFF_MS + HAPROXY_START_MS;

const SERVER_PORTS: readonly RequiredPort[] = [
  [PORTS.https, "API"],
  [PORTS.grpc, "gRPC API"],
  [PORTS.storeClient, "store, clients"],
  [PORTS.storePeer, "store, members"],
  [PORTS.natsClient, "NATS, clients"],
  [PORTS.natsRoutes, "NATS, servers"],
];
const NODE_PORTS: typeof SERVER_PORTS = [
  [PORTS.agentHttps, "agent, metrics"],
  [PORTS.agentGrpc, "agent, streams"],
  [PORTS.dns, "cluster DNS"],
];

export interface FactOptions {
  /** These three apply until the machine has joined a cluster. */
  readonly role?: HostRole;
  readonly address?: string;
  readonly ranges: Ranges;
  /** Whether the network check may send packets to the machine's nameserver. */
  readonly hasOutside: boolean;
  readonly defaultAddress: () => Promise<string | undefined>;
}

/** Collects the facts about this machine. */
export async function collectFacts(dir: string, options: FactOptions): Promise<Facts> {
  const file = readHostFile(dir);
  const role = file?.withNode ? undefined : (file?.role ?? options.role);
  const isRoot = process.getuid?.() === 0;
  const obstacle = role === "server" ? undefined : containerObstacle();
  const servers = file === undefined ? [] : knownServers(dir, file);
  const installation = file && (await readInstallation(dir, file, servers, options.defaultAddress));
  const removed = removedReason({ dir });
  const damage = machineDamage(dir);
  const isRunning = installation !== undefined && isUp(installation) && removed === undefined;
  const hasStarted = isRunning || installation?.hasPods === true;
  const programs = inspectPrograms(role);
  const ranges = file ?? options.ranges;
  // Other addresses do not matter: systemd-resolved has port 53 on one of them.
  const address = file?.address ?? options.address ?? (await options.defaultAddress());
  // The checks that write to a failing disk would block, or report its fault as another.
  const isWritable = installation?.status.disk === undefined;
  const has = (program: string): boolean => findProgram(program) !== undefined;
  return {
    dir,
    isRoot,
    obstacle,
    programs,
    ranges,
    installation,
    kernel: release(),
    // Before the network check, whose CNI plugin enables forwarding.
    features: obstacle === undefined && role !== "server" && has("nft") ? await inspectKernel(hasStarted) : undefined,
    cgroupControllers: readControllers(),
    securityModules: readSecurityModules(programs.find(({ name }) => name === "runc")?.path),
    system: readSystem(),
    takenPorts: await takenPorts(dir, requiredPorts(role), address),
    takenIngressPorts: role === "server" ? [] : await takenIngressPorts(dir, address),
    fsyncMs: isWritable ? timeSync(dir) : undefined,
    freeBytes: freeBytes(dir),
    routes: has("ip") ? await readRoutes() : undefined,
    fencedPods: isRoot && isRunning ? countFencedPods(dir) : 0,
    hasRules: await hasServiceRules(),
    firewalls: isRunning && has("nft") ? await findFirewalls(ranges.podCidr) : [],
    perimeter: isRunning ? await readPerimeter(dir) : undefined,
    servers: await Promise.all(
      servers.map(async (server) => {
        // The gateway listens only during backups, so a refused connection shows that packets pass.
        const gateway =
          role === "server" ? undefined : probePort(server.address, BACKUP_GATEWAY_PORT, RESPONSE_TIMEOUT_MS);
        return { ...(await probeServer(server, `${dir}/pki/ca.crt`)), isGatewayBlocked: (await gateway) === "silent" };
      }),
    ),
    members: isRunning && isMember(dir) && damage === undefined ? await probeMembers(servers, `${dir}/pki`) : undefined,
    certificates: readCertificates(`${dir}/pki`),
    removed,
    damage,
    network:
      isRunning && isWritable && damage === undefined && role !== "server"
        ? await ownNetwork(installation, options.hasOutside)
        : undefined,
  };
}

/**
 * Runs the network check, and repeats it while the node may be converging. A restarted agent rejects it until it has
 * listed the cluster's objects, and the Ingress lags by up to {@link CONVERGENCE_MS}.
 */
async function ownNetwork({ dir, file }: Installation, hasOutside: boolean): Promise<NetworkFact> {
  let fact!: NetworkFact;
  const hasConverged = async (): Promise<boolean> => {
    fact = await checkOwnNetwork({ dir, address: file.address }, hasOutside).catch((thrown) => ({
      error: errorFrom(thrown),
    }));
    return !mayConverge(fact);
  };
  await pollUntil(hasConverged, { intervalMs: RETRY_MS, timeoutMs: CONVERGENCE_MS });
  return fact;
}

function readControllers(): Set<string> {
  const v2 = "/sys/fs/cgroup/cgroup.controllers";
  const names = existsSync(v2) ? readFileSync(v2, "utf8").trim().split(" ") : [];
  for (const line of readFileSync("/proc/self/mounts", "utf8").split("\n")) {
    const [, , type, options = ""] = line.split(" ");
    if (type === "cgroup") names.push(...options.split(","));
  }
  return new Set(names);
}

/** Returns the ports of a role, or of both. */
export function requiredPorts(role: HostRole | undefined): RequiredPort[] {
  return [...(role === "node" ? [] : SERVER_PORTS), ...(role === "server" ? [] : NODE_PORTS)];
}

/** Returns the data directory, or its nearest existing ancestor if it has not been created yet. */
function existingDir(dataDir: string): string {
  let dir = path.resolve(dataDir);
  while (!existsSync(dir)) dir = path.dirname(dir);
  return dir;
}

function timeSync(dataDir: string): number | undefined {
  const file = path.join(existingDir(dataDir), `.trireme-doctor-${process.pid}`);
  try {
    const descriptor = openSync(file, "wx", 0o600);
    try {
      const times = Array.from({ length: SYNCS }, () => {
        const started = performance.now();
        writeSync(descriptor, Buffer.alloc(BLOCK_BYTES, 1));
        fsyncSync(descriptor);
        return performance.now() - started;
      });
      return times.toSorted((a, b) => a - b)[Math.floor(SYNCS / 2)];
    } finally {
      closeSync(descriptor);
      rmSync(file, { force: true });
    }
  } catch {
    return undefined; // The directory is not writable.
  }
}

export function freeBytes(dataDir: string): number {
  const { bavail, bsize } = statfsSync(existingDir(dataDir));
  return bavail * bsize;
}

function probeServer({ name, address }: ServerAddress, caFile: string): Promise<ServerFact> {
  return new Promise((resolve) => {
    const fail = (problem: string): void => resolve({ name, address, problem });
    if (!existsSync(caFile)) return fail(`${caFile} is missing`);
    const ca = readFileSync(caFile);
    const probe = request({ host: address, port: PORTS.https, path: "/readyz", ca, agent: false });
    probe.setTimeout(RESPONSE_TIMEOUT_MS, () =>
      probe.destroy(new Error(`no response in ${RESPONSE_TIMEOUT_MS / 1000} s`)),
    );
    probe.on("error", (error) => fail(errorFrom(error).message));
    probe.on("response", (response) => {
      response.resume();
      // Ignore small differences, since the Date header has a resolution of one second.
      const date = Date.parse(response.headers.date ?? "");
      const skew = Math.abs(date - Date.now()) < 1500 ? 0 : date - Date.now();
      const clock = Number.isNaN(date) ? {} : { clockSkewMs: skew };
      resolve({ name, address, readyStatus: response.statusCode, ...clock });
    });
    probe.end();
  });
}

function readCertificates(dir: string): Facts["certificates"] {
  if (!existsSync(dir)) return [];
  const files = readdirSync(dir).filter((file) => file.endsWith(".crt"));
  return files.map((file) => {
    const { validFrom, validTo } = new X509Certificate(readFileSync(`${dir}/${file}`));
    return { file, daysLeft: (Date.parse(validTo) - Date.now()) / DAY_MS, isEarly: Date.now() < Date.parse(validFrom) };
  });
}
