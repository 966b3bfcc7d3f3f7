/** Cuts a machine off its cluster and its clients, for a time that its own kernel measures. */
import { PORTS } from "@trireme/machine";
import { containerObstacle } from "../../shared/doctor/privileges.ts";
import { cliError } from "../../shared/errors/problem.ts";
import { runScript } from "../../shared/shell.ts";
import { type ClusterPlan, hostOf, isIsolated } from "../../lab/local/cluster-plan.ts";
import { destinationOf } from "../cluster/machines.ts";
import { type Session, UNCHANGED, failOn, inspect } from "../cluster/session.ts";
import type { VerifiedMachine } from "./cluster.ts";

export const CUT_SECONDS = 180;

const TABLE = "ip trireme-verify";
/** The table is declared first, so that it need not exist. */
const REMOVE = `table ${TABLE}\ndelete table ${TABLE}`;

export interface Cut {
  start(): Promise<unknown>;
  /** Idempotent. */
  end(): Promise<unknown>;
}

/**
 * Renders the rules of a cut. Each rule that drops needs an element of a set, and all elements expire. So the cut ends
 * even if no process is left to end it. ssh stays open, and so does all that the machine needs from others than its
 * cluster, such as DHCP and network disks. Pure.
 */
export function cutRules(peers: readonly string[], sshPort: number, seconds = CUT_SECONDS): string {
  const expiring = (all: readonly (string | number)[]): string =>
    `flags timeout; elements = { ${all.map((one) => `${one} timeout ${seconds}s`).join(", ")} }`;
  const keepSsh = `tcp dport ${sshPort} accept; tcp sport ${sshPort} accept`;
  return `${REMOVE}
table ${TABLE} {
  set peers { type ipv4_addr; ${expiring(peers)}; }
  set ports { type inet_service; ${expiring([80, 443, PORTS.https, PORTS.grpc])}; }
  chain incoming {
    type filter hook prerouting priority -400
    iif lo accept; ${keepSsh}
    ip saddr @peers drop
    fib daddr type local tcp dport @ports drop
  }
  chain outgoing {
    type filter hook postrouting priority 400
    ${keepSsh}
    ip daddr @peers drop
  }
}`;
}

/** Whether this process can change the network of the hosts of a local cluster. */
export function canCut(local: ClusterPlan): boolean {
  return (local.shape.driver ?? "native") === "native" && local.hosts.every(isIsolated) && !containerObstacle();
}

/** Prepares the cut of a machine, through ssh unless its cluster is local. Changes nothing. */
export async function prepareCut(
  session: Session,
  machine: VerifiedMachine,
  machines: readonly VerifiedMachine[],
  local: ClusterPlan | undefined,
): Promise<Cut> {
  const peers = machines.filter((one) => one !== machine).map(({ address }) => address);
  const cutWith = (run: (nft: string) => Promise<unknown>, sshPort: number): Cut => {
    const load = (rules: string): Promise<unknown> => run(`nft -f - <<'END'\n${rules}\nEND`);
    return { start: () => load(cutRules(peers, sshPort)), end: () => load(REMOVE) };
  };
  if (local !== undefined) {
    const { netns } = hostOf(local, machine.name);
    return cutWith((nft) => runScript(`nsenter --net=/run/netns/${netns} ${nft}\n`), 22);
  }
  const destination = destinationOf(machine);
  const { problems, results } = await inspect(session, [{ destination }]);
  failOn(problems, UNCHANGED);
  const { host, sshPort } = results[0]!.facts;
  if (host?.name !== machine.name || host.address !== machine.address) {
    throw cliError("conflict", `ssh to ${destination} reaches another machine than ${machine.name}`, {
      fix: "correct your ssh configuration, or choose another machine with --machine",
    });
  }
  return cutWith((nft) => session.connect(destination).run(nft), sshPort);
}
