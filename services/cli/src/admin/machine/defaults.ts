import { hostname, networkInterfaces } from "node:os";
import { defaultRouteAddress } from "@trireme/machine";
import { cliError } from "../../shared/errors/problem.ts";

/** Returns the first label of the host name. */
export function defaultName(): string {
  return hostname().split(".")[0]!.toLowerCase().replaceAll("_", "-");
}

/** Returns the source address of the default route. Throws if there is none. */
export async function defaultAddress(): Promise<string> {
  const address = await defaultRouteAddress();
  if (address !== undefined) return address;
  throw cliError("usage", "this machine has no default IPv4 route", { fix: "set its address with --address" });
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
