import { readFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { type Ipv4, isPublicIpv4, parseIpv4 } from "@trireme/api";
import { POD_INTERFACES } from "../machine.ts";
import type { Perimeter } from "./perimeter.ts";

/** Reads the interfaces through which outsiders reach the machine with `address`. */
export function readUplinks(address: string): Pick<Perimeter, "hidden" | "uplinks"> {
  const assigned = readAddresses();
  const withRoute = readFileSync("/proc/self/net/route", "utf8").match(/^[\w.-]+(?=\t00000000\t)/gm) ?? [];
  const withAddress = assigned.filter(({ ip }) => ip === address).map(({ name }) => name);
  const uplinks = [...new Set([...withRoute, ...withAddress])].toSorted();
  const hidden = new Map<string, Ipv4[]>();
  for (const uplink of uplinks) {
    const own = assigned.filter(({ name }) => name === uplink).map(({ ip }) => ip);
    const others = assigned.map(({ ip }) => ip).filter((ip) => !own.includes(ip) && !isPublicIpv4(ip));
    if (own.some(isPublicIpv4) && others.length > 0) hidden.set(uplink, others);
  }
  return { uplinks, hidden };
}

/** Omits the loopback interface, whose further addresses are announced on all others. */
function readAddresses(): { readonly name: string; readonly ip: Ipv4 }[] {
  return Object.entries(networkInterfaces()).flatMap(([label, all = []]) => {
    const name = label.split(":")[0]!;
    if (name === "lo" || POD_INTERFACES.includes(name)) return [];
    return all.flatMap(({ address }) => parseIpv4(address) ?? []).map((ip) => ({ name, ip }));
  });
}
