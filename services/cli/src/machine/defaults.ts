import { createSocket } from "node:dgram";
import { once } from "node:events";
import { type NetworkInterfaceInfo, hostname, networkInterfaces } from "node:os";
import { type Ipv4, ipv4Contains, ipv4RangeOf } from "@trireme/api";
import { cliError } from "../errors/problem.ts";

/** A documentation address (RFC 5737), which matches only the default route. */
const OUTSIDE = "203.0.113.1";

/** Returns the first label of the host name. */
export function defaultName(): string {
  return hostname().split(".")[0]!.toLowerCase().replaceAll("_", "-");
}

/** Returns the source address of the default route. Connecting a UDP socket sends no packet. */
export async function defaultAddress(): Promise<string> {
  const socket = createSocket("udp4");
  try {
    socket.connect(9, OUTSIDE);
    await once(socket, "connect");
    return socket.address().address;
  } catch (cause) {
    throw cliError("usage", "this machine has no default IPv4 route", { fix: "set its address with --address", cause });
  } finally {
    socket.close();
  }
}

/** Returns the address of an interface whose subnet contains the `lost` address. Pure. */
export function replacementOf(
  lost: string,
  interfaces: readonly Pick<NetworkInterfaceInfo, "address" | "cidr">[],
): string | undefined {
  return interfaces.find(({ cidr }) => {
    const subnet = ipv4RangeOf(cidr ?? "");
    return subnet !== undefined && ipv4Contains(subnet, lost as Ipv4);
  })?.address;
}

/** Validates the node name and address of a server. A join normally does this, but the first server does not join. */
export function checkNewNode(name: string, address: string): void {
  if (!/^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/.test(name) || name === "localhost" || name === "kubernetes") {
    throw cliError("usage", `"${name}" cannot be the name of a machine`, {
      fix: "set another name with --name, using lower-case letters, digits and dashes",
    });
  }
  const own = Object.values(networkInterfaces())
    .flatMap((list = []) => list)
    .filter((one) => one.family === "IPv4" && !one.address.startsWith("127."))
    .map((one) => one.address);
  if (own.includes(address)) return;
  throw cliError("usage", `${address} is not an address at which pods can reach this machine`, {
    fix: `set --address to that of a network interface: ${own.join(", ") || "there is none"}`,
  });
}
