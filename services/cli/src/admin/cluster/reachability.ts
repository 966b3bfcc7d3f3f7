/**
 * Checks that machines reach each other before any of them listens: a refused connection proves that packets pass in
 * both directions, and a firewall causes a timeout.
 */
import { PORTS } from "@trireme/machine";
import type { Problem } from "../../shared/errors/problem.ts";
import type { Facts } from "./facts.ts";
import type { Machine, Member } from "./machines.ts";
import { quote } from "./ssh.ts";

const TIMEOUT_SECONDS = 4;

/** A machine to connect to. For a member that was not inspected, the facts are those of a server. */
export type Peer = Member & { readonly facts: Pick<Machine["facts"], "sshPort" | "firewall"> };

const endpointsOf = ({ address, facts }: Peer): string[] => [
  `${address}/${PORTS.https}`,
  `${address}/${facts.sshPort}`,
];

/** Returns a script that prints the first endpoint of each peer that responds. It tries the likelier one first. */
export function reachabilityScript(peers: readonly Peer[]): string {
  const attempts = peers.map((peer) => {
    const endpoints = peer.facts.firewall === undefined ? endpointsOf(peer) : endpointsOf(peer).toReversed();
    return `${endpoints.map((endpoint) => `try ${quote(endpoint)}`).join(" || ")} &`;
  });
  return `try() {
  error=$(timeout ${TIMEOUT_SECONDS} bash -c ': </dev/tcp/$0' "$1" 2>&1) || [ "$error" != "\${error%refused*}" ] && echo "$1"
}
${attempts.join("\n")}
wait`;
}

/**
 * Interprets the output of the script. Trireme opens a machine's own firewall for the members of its cluster, so any
 * response suffices, except from the server that `machine` sends its join request to.
 */
export function checkReachability(
  machine: Machine,
  peers: readonly Peer[],
  joinsAt: string | undefined,
  output: string,
): Problem[] {
  const responding = output.split("\n");
  return peers.flatMap((peer): Problem[] => {
    const [api = false, ssh = false] = endpointsOf(peer).map((endpoint) => responding.includes(endpoint));
    const needsApi = peer.address === joinsAt && peer.facts.firewall === undefined;
    if (api || (ssh && !needsApi)) return [];
    const target = `"${peer.name}" at ${peer.address}`;
    const allow = `allow traffic from ${machine.address} to ${peer.address} in the firewalls of the machine and its provider`;
    const [message, fix] = ssh
      ? [`a firewall blocks its connections to port ${PORTS.https} of ${target}`, allow]
      : [`it cannot reach ${target}`, `select the network that connects the machines with --network CIDR, or ${allow}`];
    return [{ id: "machine-unsuitable", place: machine.destination, message, fix }];
  });
}

/**
 * Returns the scripts that open a server's API for a joining machine and close it again. The machine is not a member
 * yet, so the server's own rules do not cover it. The rule is not saved.
 */
export function joinRule(firewall: NonNullable<Facts["firewall"]>, source: string): { add: string; remove: string } {
  if (firewall !== "firewalld") {
    const rule = `INPUT -s ${quote(source)} -p tcp --dport ${PORTS.https} -m comment --comment trireme-join -j ACCEPT`;
    const exists = `iptables -w -C ${rule} 2>/dev/null`;
    return { add: `${exists} || iptables -w -I ${rule}`, remove: `! ${exists} || iptables -w -D ${rule}` };
  }
  const rule = quote(
    `rule priority=-1 family=ipv4 source address=${source} port port=${PORTS.https} protocol=tcp accept`,
  );
  const inZones = (option: string): string =>
    `for zone in $( (firewall-cmd --get-default-zone; firewall-cmd --get-active-zones) | grep -o '^[^ ]*' | sort -u); do ` +
    `firewall-cmd -q --zone=$zone ${option}; done`;
  // The first start of a server reloads firewalld to create its policies, which would discard the rule.
  const reloaded = "for _ in $(seq 60); do firewall-cmd --get-policies | grep -q trireme && break; sleep 0.5; done";
  return { add: `${reloaded}\n${inZones(`--add-rich-rule=${rule}`)}`, remove: inZones(`--remove-rich-rule=${rule}`) };
}
