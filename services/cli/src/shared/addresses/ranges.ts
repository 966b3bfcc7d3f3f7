import { type Ipv4Cidr, ipv4Bounds, ipv4RangeOf, isUnicastIpv4, formatIpv4, parseIpv4Cidr } from "@trireme/api";
import { DEFAULT_RANGES, POD_BRIDGE, ROUTE_PROTOCOL, type Ranges } from "@trireme/machine";
import { runProgram } from "@trireme/system";
import { cliError } from "../errors/problem.ts";

/** An entry of `ip -json route`. */
export interface Route {
  readonly dst: string;
  readonly type?: string;
  readonly dev?: string;
  readonly gateway?: string;
  readonly protocol?: string;
  /** Undefined for the main table. */
  readonly table?: string;
}

/** A route of the machine that shares addresses with a range of the cluster. */
export interface Overlap {
  readonly key: keyof Ranges;
  readonly route: Route;
  /** Names the range and the route. */
  readonly message: string;
  /** Whether the route leads through a gateway to a larger network, such as 10.0.0.0/8, which may not use the range. */
  readonly isSummary: boolean;
}

/** The longest prefixes leave room for one node's /24, and for 240 Services beside the reserved addresses. */
const MAX_PREFIX = 24;
/** A shorter prefix is a default route: VPN clients add 0.0.0.0/1 and 128.0.0.0/1. */
const MIN_PREFIX = 8;
const RANGES = {
  podCidr: { option: "--pod-cidr", name: "pod range" },
  serviceCidr: { option: "--service-cidr", name: "Service range" },
} as const;
const KEYS = ["podCidr", "serviceCidr"] as const;
/** The devices of the pod network. */
const OWN_DEVICE = new RegExp(`^(${POD_BRIDGE}|trireme-(vxlan|wg))$`);
/** The protocol of the agent's routes. Newer versions of iproute2 print a name for this number. */
const OWN_PROTOCOL = new RegExp(`^(${ROUTE_PROTOCOL}|ovn)$`);
/** Private ranges to suggest. Docker allocates from 172.17.0.0 upwards. */
const CANDIDATES = ["10.42", "10.43", "172.29", "172.28", "100.80", "100.81"].map((net) => `${net}.0.0/16` as Ipv4Cidr);

const prefixOf = (cidr: string): number => Number(cidr.split("/")[1]);

function intersect(a: Ipv4Cidr, b: Ipv4Cidr): boolean {
  const left = ipv4Bounds(a);
  const right = ipv4Bounds(b);
  return left.first <= right.last && right.first <= left.last;
}

/** Returns the validated ranges of a new cluster. Pure. */
export function newRanges(options: Partial<Ranges>): Ranges {
  const [podCidr, serviceCidr] = KEYS.map((key) => {
    const text = options[key] ?? DEFAULT_RANGES[key];
    const cidr = parseIpv4Cidr(text);
    const isValid = cidr !== undefined && prefixOf(cidr) >= MIN_PREFIX && prefixOf(cidr) <= MAX_PREFIX;
    if (isValid && Object.values(ipv4Bounds(cidr)).every((bound) => isUnicastIpv4(formatIpv4(bound)))) return cidr;
    const rule = `a unicast IPv4 network from /${MIN_PREFIX} to /${MAX_PREFIX}, such as ${DEFAULT_RANGES[key]}`;
    throw cliError("usage", `${RANGES[key].option} ${text}: must be ${rule}`);
  }) as [Ipv4Cidr, Ipv4Cidr];
  if (!intersect(podCidr, serviceCidr)) return { podCidr, serviceCidr };
  throw cliError("usage", `the pod range ${podCidr} overlaps the Service range ${serviceCidr}`, {
    fix: "set --pod-cidr and --service-cidr to separate networks",
  });
}

/** Throws if an option differs from the range of an existing cluster. Pure. */
export function checkUnchanged(options: Partial<Ranges>, cluster: Ranges): void {
  const key = KEYS.find((one) => (options[one] ?? cluster[one]) !== cluster[one]);
  if (key === undefined) return;
  const { name, option } = RANGES[key];
  throw cliError("usage", `${option} ${options[key]}: the cluster's ${name} is ${cluster[key]} and cannot be changed`, {
    fix: `omit ${option}, or create a new cluster`,
  });
}

/** Returns the routes and addresses of this machine, from all routing tables. */
export async function readRoutes(): Promise<Route[]> {
  return JSON.parse(await runProgram(["ip", "-4", "-json", "route", "show", "table", "all"])) as Route[];
}

/** Returns the first route that overlaps each range. Ignores default routes and those of the pod network. Pure. */
export function overlapsOf(ranges: Ranges, routes: readonly Route[]): Overlap[] {
  return KEYS.flatMap((key) => {
    const range = ranges[key] as Ipv4Cidr;
    const found = routesInto(range, routes).map((entry): Overlap => {
      const { dst, dev, gateway } = entry;
      const route = `${dst}${gateway === undefined ? "" : ` via ${gateway}`}${dev === undefined ? "" : ` dev ${dev}`}`;
      const message = `the ${RANGES[key].name} ${range} overlaps this machine's route ${route}`;
      return { key, route: entry, message, isSummary: gateway !== undefined && prefixOf(dst) < prefixOf(range) };
    });
    return found.find(({ isSummary }) => !isSummary) ?? found.slice(0, 1);
  });
}

/** Returns the routes that overlap a range. Ignores default routes and those of the pod network. Pure. */
export function routesInto(range: Ipv4Cidr, routes: readonly Route[]): Route[] {
  return routes.filter(({ dst, type = "unicast", dev = "", protocol = "" }) => {
    if ((type !== "unicast" && type !== "local") || OWN_DEVICE.test(dev) || OWN_PROTOCOL.test(protocol)) return false;
    const network = ipv4RangeOf(dst.includes("/") ? dst : `${dst}/32`);
    return network !== undefined && prefixOf(network) >= MIN_PREFIX && intersect(network, range);
  });
}

/** Throws if a range of a new cluster overlaps a route, and suggests ranges that do not. Pure. */
export function checkNewRanges(ranges: Ranges, routes: readonly Route[]): void {
  const overlaps = overlapsOf(ranges, routes);
  if (overlaps.length === 0) return;
  throw cliError("range-overlap", overlaps.map(({ message }) => message).join("; "), {
    fix: `run the command again with ${rangeOptions(ranges, routes)}`,
  });
}

/** Returns options that replace the ranges that overlap a route. Pure. */
export function rangeOptions(ranges: Ranges, routes: readonly Route[]): string {
  const free = CANDIDATES.filter(
    (one) => routesInto(one, routes).length === 0 && !KEYS.some((key) => intersect(one, ranges[key] as Ipv4Cidr)),
  );
  return overlapsOf(ranges, routes)
    .map(({ key }, index) => `${RANGES[key].option} ${free[index] ?? "NETWORK/16"}`)
    .join(" ");
}
