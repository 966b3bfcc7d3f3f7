import type { Ipv4Cidr } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { type Route, overlapsOf, routesInto } from "../../../shared/addresses/ranges.ts";
import { type ClusterPlan, type ClusterShape, DEFAULT_PREFIX } from "../cluster-plan.ts";

/**
 * The first two octets of a cluster's subnet, by preference. A Docker network or a VPN may take a whole range, and a
 * VPN all private ones; 198.18.0.0/15 is reserved for test networks (RFC 2544).
 */
const PREFIXES = [DEFAULT_PREFIX, "10.230", "198.18"];

/** Chooses a subnet that overlaps no route, with an index that no other cluster has. */
export function chooseSubnet(
  takenIndexes: ReadonlySet<number>,
  routes: readonly Route[],
): Pick<ClusterShape, "prefix" | "index"> {
  for (const prefix of PREFIXES) {
    for (let index = 1; index < 255; index++) {
      if (takenIndexes.has(index) || routesInto(`${prefix}.${index}.0/24` as Ipv4Cidr, routes).length > 0) continue;
      return prefix === DEFAULT_PREFIX ? { index } : { prefix, index };
    }
  }
  const ranges = PREFIXES.map((prefix) => `${prefix}.0.0/16`).join(", ");
  throw new TriremeError("ServiceUnavailable", `no subnet in ${ranges} is free`, {
    fix: "remove a route (`ip route show table all`) or a cluster (`tri down --purge`)",
  });
}

/** Returns a warning for each range of a cluster that hides a network of the machine. */
export function overlapWarnings({ fabric, ranges, shape }: ClusterPlan, routes: readonly Route[]): string[] {
  const route = routesInto(fabric.subnet as Ipv4Cidr, routes).find(({ dev }) => dev !== fabric.rootLink);
  const warnings = (shape.offline ? [] : overlapsOf(ranges, routes)).map(
    ({ message }) => `warning: ${message}; pods cannot reach outside hosts in that range`,
  );
  if (route === undefined) return warnings;
  const fix = "a new cluster gets a free one (`tri down --purge` deletes this cluster and its data)";
  return [`warning: the subnet ${fabric.subnet} overlaps this machine's route ${route.dst}; ${fix}`, ...warnings];
}
