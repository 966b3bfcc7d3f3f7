// The hosts of the Kubernetes cluster. Like those of a local Trireme cluster, they are network namespaces on a bridge,
// each with a cgroup of the same depth and weight. The bridge has no link to the machine's own namespace.
import { spawn } from "node:child_process";
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, readdirSync } from "node:fs";
import { basename } from "node:path";
import { cgroupRoots, createCgroup, killGroup, removeCgroup, removeEmptyCgroup } from "@trireme/machine";
import { enterCommand } from "../../../services/cli/src/lab/local/processes.ts";
import { CLUSTER } from "../../e2e/cluster.ts";
import { must, within } from "../../e2e/process.ts";

const NAME = `${CLUSTER}.kubernetes`;
/** On the same disk as the data of Trireme. */
export const DIR = `/var/lib/trireme-${NAME}`;
export const CGROUP = `/trireme/${NAME}`;
const NETNS_PREFIX = `tri-${NAME}-`;
const FABRIC = `${NETNS_PREFIX}fabric`;
const SUBNET = "10.0.0";
const START_TIMEOUT_MS = 180_000;
const LOG_TAIL_CHARACTERS = 2000;

/** A host of either cluster. */
export interface Host {
  readonly name: string;
  readonly address: string;
  readonly netns: string;
  readonly cgroup: string;
}

export const dirOf = ({ name }: Host): string => `${DIR}/${name}`;

/** Creates the hosts `server1`, ... and `node1`, ... */
export async function createHosts(servers: number, nodes: number): Promise<{ servers: Host[]; nodes: Host[] }> {
  const plan = (role: string, count: number, firstOctet: number): Host[] =>
    Array.from({ length: count }, (_, i) => {
      const name = `${role}${i + 1}`;
      return { name, address: `${SUBNET}.${firstOctet + i}`, netns: NETNS_PREFIX + name, cgroup: `${CGROUP}/${name}` };
    });
  const hosts = { servers: plan("server", servers, 11), nodes: plan("node", nodes, 21) };
  const script = [
    `ip netns add ${FABRIC}`,
    `ip -n ${FABRIC} link add br0 up type bridge forward_delay 0`,
    `ip -n ${FABRIC} addr add ${SUBNET}.1/24 dev br0`,
  ];
  mkdirSync(DIR, { mode: 0o700 });
  for (const host of [...hosts.servers, ...hosts.nodes]) {
    mkdirSync(dirOf(host));
    createCgroup(`${host.cgroup}/system`);
    script.push(
      `ip netns add ${host.netns}`,
      `ip -n ${FABRIC} link add ${host.name} up master br0 type veth peer name eth0 netns ${host.netns}`,
      `ip -n ${host.netns} link set lo up`,
      `ip -n ${host.netns} addr add ${host.address}/24 dev eth0`,
      `ip -n ${host.netns} link set eth0 up`,
      `ip -n ${host.netns} route add default via ${SUBNET}.1`,
    );
  }
  await must("sh", ["-ec", script.join("\n")]);
  return hosts;
}

/** Removes all hosts, including those of a run that was killed. Mounts and rules end with their namespaces. */
export async function removeHosts(): Promise<void> {
  const left = await killGroup(CGROUP);
  // A process that is writing to disk can outlast one attempt.
  if (left.length > 0) await killGroup(CGROUP);
  const namespaces = existsSync("/run/netns") ? readdirSync("/run/netns") : [];
  for (const name of namespaces) if (name.startsWith(NETNS_PREFIX)) await must("ip", ["netns", "del", name]);
  await must("rm", ["-rf", "--one-file-system", DIR]);
  removeCgroup(CGROUP);
  removeEmptyCgroup("/trireme");
}

/** Returns a command that runs `command` in a cgroup and a network namespace, with the same pid. */
export function commandIn(cgroup: string, netns: string, command: readonly string[]): [string, string[]] {
  const cgroups = cgroupRoots().map((root) => root + cgroup);
  const [program, ...args] = [...enterCommand(cgroups, netns), ...command];
  return [program!, args];
}

type Flags = Readonly<Record<string, string | number>>;

/** Starts the daemons of the hosts. */
export class Daemons {
  private readonly exited = new AbortController();
  /** Aborts if the benchmark is interrupted or a daemon exits. */
  readonly signal: AbortSignal;

  constructor(interrupt: AbortSignal) {
    this.signal = AbortSignal.any([interrupt, this.exited.signal]);
  }

  /** Returns the pid. `wrapper` is a command that executes its remaining arguments. */
  start(host: Host, program: string, flags: Flags, wrapper: readonly string[] = []): number {
    const logFile = `${dirOf(host)}/${basename(program)}.log`;
    const log = openSync(logFile, "a");
    const command = [...wrapper, program, ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`)];
    const child = spawn(...commandIn(`${host.cgroup}/system`, host.netns, command), {
      stdio: ["ignore", log, log],
      detached: true,
    });
    closeSync(log);
    child.on("exit", () => {
      const tail = existsSync(logFile) ? readFileSync(logFile, "utf8").slice(-LOG_TAIL_CHARACTERS) : "";
      this.exited.abort(new Error(`${basename(program)} of ${host.name} exited:\n${tail}`));
    });
    return child.pid!;
  }

  /** Calls `probe` until it succeeds. Throws on a timeout, and once {@link signal} aborts. */
  async waitFor(what: string, probe: () => Promise<unknown>): Promise<void> {
    await within(START_TIMEOUT_MS, what, () => (this.signal.aborted ? undefined : probe()));
    this.signal.throwIfAborted();
  }
}
