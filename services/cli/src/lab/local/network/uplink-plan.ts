import type { ClusterPlan, HostPlan } from "../cluster-plan.ts";

/** The settings of an online cluster, taken from the environment of `tri up`. Stored in `uplink.json`. */
export interface Uplink {
  /** Proxy variables for the cluster's processes. */
  readonly proxyVariables: Readonly<Record<string, string>>;
  /** Ports of proxies on the machine's loopback interface. */
  readonly loopbackPorts: readonly number[];
}

type Environment = Readonly<Record<string, string | undefined>>;

/** The tap device in the fabric's namespace. slirp4netns turns its packets into sockets of the machine. */
export const UPLINK_DEVICE = "uplink";

/**
 * The network on the tap device. It is link-local, so that it hides no network of the machine. slirp4netns maps .2 to
 * the machine's 127.0.0.1, and .3 to the first name server in its resolv.conf.
 */
export const UPLINK_NETWORK = {
  cidr: "169.254.30.0/24",
  loopback: "169.254.30.2",
  resolver: "169.254.30.3",
  fabric: "169.254.30.100/24",
} as const;

const TABLE = "ip trireme-uplink";
const DNS = "meta l4proto { tcp, udp } th dport 53";
const DEFAULT_PORTS: Readonly<Record<string, number>> = { "http:": 80, "https:": 443 };
const SOCKS_PORT = 1080;

/** Derives the uplink's settings from an environment. */
export function planUplink(plan: ClusterPlan, env: Environment): Uplink {
  const variables: Record<string, string> = {};
  const ports = new Set<number>();
  for (const name of ["HTTP_PROXY", "HTTPS_PROXY"]) {
    // Upper case takes precedence, as in Go.
    const value = env[name] || env[name.toLowerCase()];
    if (!value) continue;
    variables[name] = value;
    const port = loopbackPortOf(value);
    if (port !== undefined) ports.add(port);
  }
  if (Object.keys(variables).length > 0) {
    const own = ["localhost", "127.0.0.1", plan.fabric.subnet, ...Object.values(plan.ranges), ".svc", ".cluster.local"];
    const given = env.NO_PROXY || env.no_proxy;
    variables.NO_PROXY = given === "*" ? given : [...(given ? [given] : []), ...own].join(",");
  }
  const lowerCase = Object.entries(variables).map(([name, value]) => [name.toLowerCase(), value] as const);
  return { proxyVariables: { ...variables, ...Object.fromEntries(lowerCase) }, loopbackPorts: [...ports] };
}

/** Returns the port of a proxy on the loopback interface, otherwise undefined. The scheme is optional, as in Go. */
export function loopbackPortOf(proxy: string): number | undefined {
  const url = URL.parse(proxy.includes("://") ? proxy : `http://${proxy}`);
  if (url === null || !/^(localhost|127(\.\d+){3}|0\.0\.0\.0)$/.test(url.hostname)) return undefined;
  return Number(url.port) || (DEFAULT_PORTS[url.protocol] ?? SOCKS_PORT);
}

/**
 * Renders the idempotent `sh -e` script that routes the fabric and all hosts to the tap device. It changes only the
 * cluster's own namespaces. The filter is loaded before the route, so that no packet leaves unfiltered.
 */
export function connectScript(plan: ClusterPlan, uplink: Uplink): string {
  const { gateway, netns } = plan.fabric;
  const { cidr, fabric, loopback, resolver } = UPLINK_NETWORK;
  const out = `oifname "${UPLINK_DEVICE}"`;
  const lines = [
    ...replaceTable(netns, {
      "nat hook prerouting priority -100": [
        `ip daddr ${gateway} ${DNS} dnat to ${resolver}`,
        ...uplink.loopbackPorts.map((port) => `ip daddr ${gateway} tcp dport ${port} dnat to ${loopback}`),
      ],
      // Only the ports above lead to the machine's loopback interface.
      "filter hook forward priority 0": [
        `${out} ct status dnat accept`,
        `${out} ip daddr { 0.0.0.0/8, 127.0.0.0/8, ${cidr} } reject`,
      ],
      "nat hook postrouting priority 100": [`${out} masquerade`],
    }),
    // The device is persistent, so its routes survive a restart of slirp4netns.
    `ip -n ${netns} link show ${UPLINK_DEVICE} >/dev/null 2>&1 || ip -n ${netns} tuntap add ${UPLINK_DEVICE} mode tap`,
    `ip -n ${netns} -batch - <<'END'`,
    ...Object.values(plan.ranges).map((range) => `route replace unreachable ${range}`),
    `addr replace ${fabric} dev ${UPLINK_DEVICE}`,
    `link set ${UPLINK_DEVICE} up`,
    `route replace default via ${loopback}`,
    "END",
  ];
  return `${lines.join("\n")}\n${plan.hosts.map((host) => connectHostScript(plan, host, uplink)).join("")}`;
}

/**
 * Renders the script that redirects DNS and proxy ports from a host's loopback interface to the machine's. Hosts share
 * the machine's resolv.conf and proxy variables, which may name loopback addresses such as 127.0.0.53.
 */
export function connectHostScript(plan: ClusterPlan, host: HostPlan, uplink: Uplink): string {
  const redirected = [DNS, ...uplink.loopbackPorts.map((port) => `tcp dport ${port}`)];
  const lines = [
    ...replaceTable(host.netns, {
      "nat hook output priority -100": redirected.map(
        (match) => `ip daddr 127.0.0.0/8 ${match} dnat to ${plan.fabric.gateway}`,
      ),
      "nat hook postrouting priority 100": [`oifname "eth0" ip saddr 127.0.0.0/8 masquerade`],
      // route_localnet would otherwise expose the host's loopback interface to its neighbours (CVE-2020-8558).
      "filter hook prerouting priority -300": [`iifname "eth0" ip daddr 127.0.0.0/8 drop`],
    }),
    setRouteLocalnet(host, 1),
  ];
  return `${lines.join("\n")}\n`;
}

/** Renders the idempotent `sh -e` script that reverts {@link connectScript}, beginning with the route. */
export function disconnectScript(plan: ClusterPlan): string {
  const { netns } = plan.fabric;
  const lines = [
    `ip -n ${netns} route replace unreachable default`,
    `! ip -n ${netns} link show ${UPLINK_DEVICE} >/dev/null 2>&1 || ip -n ${netns} link del ${UPLINK_DEVICE}`,
    ...replaceTable(netns, {}),
    ...plan.hosts.flatMap((host) => [setRouteLocalnet(host, 0), ...replaceTable(host.netns, {})]),
  ];
  return `${lines.join("\n")}\n`;
}

/** Replaces or deletes the table in one transaction. `chains` maps the type of each base chain to its rules. */
function replaceTable(netns: string, chains: Readonly<Record<string, readonly string[]>>): string[] {
  const added = Object.entries(chains).flatMap(([type, rules]) => {
    const chain = `${TABLE} ${type.replace(/ hook (\w+).*/, "-$1")}`;
    return [`add chain ${chain} { type ${type}; }`, ...rules.map((rule) => `add rule ${chain} ${rule}`)];
  });
  const load = `nsenter --net=/run/netns/${netns} nft -f - <<'END'`;
  const table = `add table ${TABLE}`;
  // Deleting a table that does not exist is an error.
  return [load, table, `delete table ${TABLE}`, ...(added.length === 0 ? [] : [table, ...added]), "END"];
}

function setRouteLocalnet({ netns }: HostPlan, value: 0 | 1): string {
  return `nsenter --net=/run/netns/${netns} sh -c 'echo ${value} >/proc/sys/net/ipv4/conf/eth0/route_localnet'`;
}
