import { readFileSync } from "node:fs";
import { createServer } from "node:net";
import { resolve } from "node:path";
import { tryProgram } from "@trireme/system";

export type RequiredPort = readonly [port: number, purpose: string];

/** The process that listens on a port. */
interface Listener {
  readonly pid: number;
  readonly name: string;
  readonly isTrireme: boolean;
  /** Whether the process belongs to the data directory that is checked. */
  readonly isOwn: boolean;
  /** The local cluster, if the process is its load balancer. */
  readonly cluster?: string | undefined;
  /** The systemd unit, if the process is its main process. */
  readonly unit?: string | undefined;
}

export interface TakenPort {
  readonly port: number;
  readonly purpose: string;
  /** Undefined if the process is not visible to this user. */
  readonly listener?: Listener | undefined;
}

export const INGRESS_PORTS: readonly RequiredPort[] = [
  [80, "Ingress"],
  [443, "Ingress"],
];

const ANY = "0.0.0.0";

/** Returns the ports that are in use at `address`, or at any address. */
export async function takenPorts(dataDir: string, ports: readonly RequiredPort[], address = ANY): Promise<TakenPort[]> {
  const taken: TakenPort[] = [];
  for (const [port, purpose] of ports) {
    if ((await listenError(port, address)) !== "EADDRINUSE") continue;
    // The port is still reported if ss is not installed or the process has exited.
    taken.push({ port, purpose, listener: await findListener(port, address, dataDir).catch(() => undefined) });
  }
  return taken;
}

/** Returns the ports of the Ingress on which other programs listen. */
export async function takenIngressPorts(dataDir: string, address?: string): Promise<TakenPort[]> {
  return (await takenPorts(dataDir, INGRESS_PORTS, address)).filter(({ listener }) => listener?.isTrireme !== true);
}

/** Tries to listen on a port. Returns the error code, or undefined on success. */
export function listenError(port: number, address: string): Promise<string | undefined> {
  return new Promise((done) => {
    const probe = createServer((socket) => socket.destroy());
    probe.once("error", (error: NodeJS.ErrnoException) => done(error.code));
    probe.listen(port, address, () => probe.close(() => done(undefined)));
  });
}

async function findListener(port: number, address: string, dataDir: string): Promise<Listener | undefined> {
  const sockets = (await tryProgram(["ss", "-Hltnp", `sport = :${port}`])).stdout.split("\n");
  const hosts = [address, ANY, "*", "[::]"];
  const socket = sockets.find((line) => address === ANY || hosts.some((host) => line.includes(` ${host}:${port} `)));
  // ss lists the oldest process last. A child also has the socket between its fork and its exec.
  const pid = /.*pid=(\d+)/.exec(socket ?? "")?.[1];
  if (pid === undefined) return undefined;
  const read = (file: string): string => readFileSync(`/proc/${pid}/${file}`, "utf8");
  return { pid: Number(pid), ...identify(read("cmdline").split("\0"), read("cgroup"), resolve(dataDir)) };
}

/** Identifies a process. Trireme's processes have files of their data directory among their arguments. */
export function identify(argv: readonly string[], cgroups: string, dataDir: string): Omit<Listener, "pid"> {
  const line = argv.join(" ");
  const bundle = /\/\.build\/([\w-]+)\.mjs/.exec(line)?.[1];
  const name = bundle ?? /([^/\s:]+)(?:[\s:]|$)/.exec(line)?.[1] ?? "unknown";
  const isOwn = (bundle !== undefined || name === "nats-server" || name === "haproxy") && line.includes(`${dataDir}/`);
  const cluster = /\/(?:var\/lib|state)\/trireme\/([^/]+)\//.exec(line)?.[1];
  return {
    name,
    isOwn,
    isTrireme: isOwn || bundle !== undefined || cluster !== undefined,
    cluster: bundle === "balancer" ? cluster : undefined,
    unit: cgroups.includes(`/${name}.service`) ? name : undefined,
  };
}

export function describePort({ port, purpose, listener }: TakenPort): { message: string; fix: string } {
  const describe = (user: string, fix: string) => ({ message: `${port} (${purpose}) is in use by ${user}`, fix });
  if (listener === undefined) {
    return describe("a process that could not be identified", `find it with sudo ss -ltnp 'sport = :${port}'`);
  }
  const { pid, name, cluster, unit } = listener;
  if (cluster !== undefined) {
    return describe(`Trireme's local cluster "${cluster}"`, `stop it with \`tri local down --cluster ${cluster}\``);
  }
  if (listener.isTrireme) {
    return describe(`Trireme's ${name} (pid ${pid})`, "pass the --data-dir of that machine, or use another --address");
  }
  const stop = unit === undefined ? `kill ${pid}` : `systemctl disable --now ${unit}`;
  return describe(`${name} (pid ${pid})`, `move that program to another port or address, or stop it: \`${stop}\``);
}

/** The Ingress receives its ports by address translation, so neither it nor the other program reports a conflict. */
export function describeIngressPort(taken: TakenPort): { message: string; fix: string } {
  const { message, fix } = describePort(taken);
  return { message: `${message}, which receives no requests while the cluster has an Ingress`, fix };
}
