import { CLUSTER_PORTS } from "@trireme/api";
import type { ClusterPlan, HostPlan } from "../cluster-plan.ts";

/** The parts of a cluster's network that already exist. */
export interface ExistingNetwork {
  readonly namespaces: ReadonlySet<string>;
  readonly rootLink: boolean;
}

/**
 * Renders the `sh -e` script that creates the missing parts of a cluster's network: a bridge in its own namespace, a
 * veth link to the root namespace and one to each host. Frames between hosts never enter the root namespace, so its
 * firewall rules do not apply.
 */
export function fabricScript(plan: ClusterPlan, existing: ExistingNetwork): string {
  const { fabric } = plan;
  const lines = [`ip route replace ${unreachableRoute(plan)}`];
  if (!existing.namespaces.has(fabric.netns)) {
    lines.push(
      `ip netns add ${fabric.netns}`,
      ...batch(fabric.netns, [
        "link set lo up",
        `link add ${fabric.bridge} type bridge forward_delay 0 stp_state 0`,
        `addr add ${fabric.gateway}/${fabric.prefixLength} dev ${fabric.bridge}`,
        `link set ${fabric.bridge} up`,
        // Traffic that leaves the cluster fails at once instead of timing out.
        "route add unreachable default",
      ]),
      `nsenter --net=/run/netns/${fabric.netns} sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'`,
    );
  }
  if (!existing.rootLink || !existing.namespaces.has(fabric.netns)) {
    lines.push(
      `ip link del ${fabric.rootLink} 2>/dev/null || true`,
      `ip link add ${fabric.rootLink} type veth peer name root netns ${fabric.netns}`,
      `ip -n ${fabric.netns} link set root master ${fabric.bridge} up`,
      `ip addr add ${fabric.rootAddress}/${fabric.prefixLength} dev ${fabric.rootLink}`,
      `ip link set ${fabric.rootLink} up`,
    );
  }
  for (const host of plan.hosts) {
    if (!existing.namespaces.has(host.netns)) lines.push(...hostLines(plan, host));
  }
  return `${lines.join("\n")}\n`;
}

/** The route behind that of the link. Without it, the subnet follows the machine's default route if the link is lost. */
function unreachableRoute({ fabric }: ClusterPlan): string {
  return `unreachable ${fabric.subnet} metric 65535`;
}

/** Renders the script that creates a host's network namespace and link. Used to restart a killed host. */
export function hostScript(plan: ClusterPlan, host: HostPlan): string {
  return `${hostLines(plan, host).join("\n")}\n`;
}

function hostLines(plan: ClusterPlan, host: HostPlan): string[] {
  const { fabric } = plan;
  return [
    `ip netns add ${host.netns}`,
    ...batch(fabric.netns, [
      `link add ${host.name} type veth peer name eth0 address ${host.mac} netns ${host.netns}`,
      `link set ${host.name} master ${fabric.bridge} up`,
    ]),
    ...batch(host.netns, [
      "link set lo up",
      `addr add ${host.address}/${fabric.prefixLength} dev eth0`,
      "link set eth0 up",
      `route add default via ${fabric.gateway}`,
    ]),
    `nsenter --net=/run/netns/${host.netns} sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'`,
    ...(plan.nodes.some(({ name }) => name === host.name) ? gatewayLines(plan, host) : []),
  ];
}

/**
 * Forwards a pod's TCP connections to its node on to this machine, unless a Service or a socket of the node has the
 * port. Containers use the node's address for `host-gateway`, and their users mean this machine. A kernel without
 * nft_socket rejects the table, and the cluster works without it.
 */
function gatewayLines({ fabric }: ClusterPlan, { address, netns }: HostPlan): string[] {
  const reserved = CLUSTER_PORTS.flatMap(({ port, protocol }) => (protocol === "tcp" ? port : []));
  return [
    `nsenter --net=/run/netns/${netns} nft -f - <<'END' || true`,
    "table ip trireme-machine {",
    "  chain prerouting {",
    "    type nat hook prerouting priority -90;",
    "    socket wildcard <= 1 return",
    `    iifname "cni0" ip daddr ${address} tcp dport != { ${reserved.join(", ")} } dnat to ${fabric.rootAddress}`,
    "  }",
    "}",
    "END",
  ];
}

/** Renders the script that removes the network. Links are deleted with their namespaces. Runs without `-e`. */
export function teardownScript(plan: ClusterPlan): string {
  const { fabric } = plan;
  return [
    `ip link del ${fabric.rootLink} 2>/dev/null`,
    ...[fabric.netns, ...plan.hosts.map((host) => host.netns)].map((netns) => `ip netns del ${netns} 2>/dev/null`),
    `ip route del ${unreachableRoute(plan)} 2>/dev/null`,
    "true",
    "",
  ].join("\n");
}

/**
 * Renders the script that sets a host's link up or down on the bridge side, which preserves the host's addresses and
 * routes.
 */
export function linkScript(plan: ClusterPlan, host: HostPlan, state: "up" | "down"): string {
  return `ip -n ${plan.fabric.netns} link set ${host.name} ${state}\n`;
}

function batch(netns: string, commands: readonly string[]): string[] {
  return [`ip -n ${netns} -batch - <<'END'`, ...commands, "END"];
}
