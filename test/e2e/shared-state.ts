/** The state of a machine that a local cluster shares with other programs. */
import { expect } from "vitest";

/** Gives a machine a network namespace and a firewall rule that belong to another program. */
export const NEIGHBOUR = `ip netns add neighbour && ip -n neighbour link add kept type bridge &&
  nft 'add table ip neighbour; add chain ip neighbour input; add rule ip neighbour input tcp dport 9 drop'`;

/** Prints mounts, links, routes, rules, sysctls, units and the namespace of {@link NEIGHBOUR}, one on each line. */
export const SHARED_STATE = String.raw`{
  findmnt -rn -o TARGET,FSTYPE,PROPAGATION | grep -vE '^/(run/(user|credentials)|tmp|var/tmp)/'
  ip -brief link | cut -d' ' -f1; ip -4 route show table all; ip rule; nft -s list ruleset
  grep -rs '' /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv[46]/conf/all /proc/sys/net/ipv[46]/conf/default \
    /proc/sys/net/bridge /proc/sys/fs/inotify /proc/sys/kernel/panic* /proc/sys/vm/overcommit_memory
  [ ! -d /run/systemd/system ] || systemctl list-units --plain --no-legend --type=service,socket,timer | cut -d' ' -f1
  ip -n neighbour -brief link
} | sort -u`;

/** The mounts, the link and the routes of a running local cluster. */
const OWN = /^\/var\/lib\/trireme\/|^\/run\/netns\/tri-|\btri\d+\b|^unreachable 172\.30\./;

/** Asserts that a running cluster has changed nothing in the output of {@link SHARED_STATE}, and added only its own. */
export function expectUntouched(before: string, during: string): void {
  const foreign = (state: string): string[] => state.split("\n").filter((line) => !OWN.test(line));
  expect(foreign(during)).toEqual(foreign(before));
}
