import { createSocket } from "node:dgram";
import { once } from "node:events";
import { BlockList } from "node:net";
import { type NetworkInterfaceInfo, networkInterfaces } from "node:os";
import { knownServers, readHostFile } from "./files.ts";
import { readServerList } from "./firewall/allow-list.ts";

/** A documentation address (RFC 5737), which matches only the default route. */
const OUTSIDE = "203.0.113.1";

/** The label of the addresses that a node announces, on its loopback interface. */
export const ANNOUNCED_LABEL = "lo:lb";

export function isAnnounced(address: string): boolean {
  return networkInterfaces()[ANNOUNCED_LABEL]?.some((one) => one.address === address) ?? false;
}

/** Returns the source address of the default route, if there is one. Connecting a UDP socket sends no packet. */
export async function defaultRouteAddress(): Promise<string | undefined> {
  const socket = createSocket("udp4");
  socket.connect(9, OUTSIDE);
  return once(socket, "connect")
    .then(
      () => socket.address().address,
      () => undefined,
    )
    .finally(() => socket.close());
}

/** Whether an interface has the address. Unlike `networkInterfaces`, this includes interfaces without a carrier. */
export async function isLocalAddress(address: string): Promise<boolean> {
  const socket = createSocket("udp4");
  socket.bind(0, address);
  return once(socket, "listening")
    .then(
      () => true,
      (error: NodeJS.ErrnoException) => error.code !== "EADDRNOTAVAIL",
    )
    .finally(() => socket.close());
}

/** Returns the address of an interface whose subnet contains the `lost` address. */
export function replacementOf(
  lost: string,
  interfaces: readonly Pick<NetworkInterfaceInfo, "address" | "cidr">[] = Object.values(networkInterfaces()).flatMap(
    (list = []) => list,
  ),
): string | undefined {
  return interfaces.find(({ cidr }) => {
    const [, network, prefix] = /^([\d.]+)\/(\d+)$/.exec(cidr ?? "") ?? [];
    if (network === undefined) return false;
    const subnet = new BlockList();
    subnet.addSubnet(network, Number(prefix));
    return subnet.check(lost);
  })?.address;
}

/**
 * Returns the new address of a cluster's only machine, if it has lost the one in `host.json`: another address of the
 * same subnet, or that of the default route if the lost one was. Any other address, such as that of a VPN, may only be
 * late. A machine with peers gets none, because they would not find it.
 */
export async function addressToFollow(dir: string): Promise<string | undefined> {
  const file = readHostFile(dir);
  if (file?.role !== "server" || file.phase !== "joined" || (await isLocalAddress(file.address))) return undefined;
  if (knownServers(dir, file).length > 1 || readServerList(dir).machines.length > 1) return undefined;
  return replacementOf(file.address) ?? (file.isOnDefaultRoute ? defaultRouteAddress() : undefined);
}
