/** Names and addresses of machines. */
import { type Ipv4Cidr, ipv4Contains, ipv4RangeOf, isUnicastIpv4, parseIpv4 } from "@trireme/api";
import type { HostRole } from "@trireme/pki";
import { isSshDestination } from "../../shared/access/ssh-tunnel.ts";
import { cliError } from "../../shared/errors/problem.ts";
import type { Facts } from "./facts.ts";

/** A machine as named on the command line. */
export interface Target {
  readonly destination: string;
  readonly role: HostRole;
  readonly name?: string | undefined;
}

/** A machine as the cluster records it. */
export interface Member {
  readonly name: string;
  readonly role: HostRole;
  readonly address: string;
  /** Undefined if the machine was joined by hand. */
  readonly destination?: string | undefined;
}

/** A machine that was inspected, with the name and address that it has or will get. */
export interface Machine extends Member {
  readonly destination: string;
  readonly externalAddress?: string | undefined;
  readonly facts: Facts;
}

/** Parses `[NAME=]DESTINATION`. */
export function parseTarget(text: string, role: HostRole): Target {
  const [, name, destination = ""] = /^(?:(\w[^=]*)=)?(.*)$/s.exec(text)!;
  if (isSshDestination(destination)) return { destination, role, name };
  throw cliError("usage", `"${destination}" is not a destination for ssh`, {
    fix: "use USER@HOST, ssh://USER@HOST:PORT, or an alias of ~/.ssh/config",
  });
}

export function destinationOf({ destination, address }: Member): string {
  return destination ?? `root@${address}`;
}

/** Finds a member by its name, address or destination. */
export function findMember(members: readonly Member[], word: string): Member | undefined {
  return members.find((one) => [one.name, one.address, destinationOf(one)].includes(word));
}

/** What determines the addresses of a new machine. */
export interface Surroundings {
  /** The value of `--network`. */
  readonly network?: Ipv4Cidr | undefined;
  readonly members: readonly Member[];
  /** The IPv4 address that ssh connects to, unless it uses a jump host. */
  readonly dialled?: string | undefined;
}

/** Chooses a machine's name and addresses. Its address is empty if it has no suitable one. */
export function identify(target: Target, facts: Facts, surroundings: Surroundings): Machine {
  const name = target.name ?? facts.host?.name ?? facts.hostname.split(".")[0]!.toLowerCase().replaceAll("_", "-");
  const address = facts.host?.address ?? chooseAddress(facts, surroundings) ?? "";
  const dialled = parseIpv4(surroundings.dialled);
  const externalAddress = dialled !== undefined && dialled !== address && isUnicastIpv4(dialled) ? dialled : undefined;
  return { ...target, name, address, externalAddress, facts };
}

function chooseAddress(facts: Facts, { network, members }: Surroundings): string | undefined {
  const contains = (range: string, address: string): boolean => {
    const cidr = ipv4RangeOf(range);
    const ip = parseIpv4(address);
    return cidr !== undefined && ip !== undefined && ipv4Contains(cidr, ip);
  };
  const addresses = facts.interfaces.map((one) => one.split("/")[0]!);
  if (network !== undefined) return addresses.find((address) => contains(network, address));
  const shared = facts.interfaces.findIndex((range) => members.some(({ address }) => contains(range, address)));
  return addresses[shared] ?? addresses.find((address) => address === facts.sshAddress) ?? facts.defaultAddress;
}
