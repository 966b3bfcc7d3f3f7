import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { errorFrom } from "@trireme/base";
import { tryTool } from "./tool.ts";

/** A kernel feature that every node needs. It is either built in or provided by modules. */
interface KernelFeature {
  /** What the feature is needed for. */
  readonly purpose: string;
  readonly modules: readonly string[];
  /** Whether the running kernel provides the feature. Changes no state, but may make the kernel load the modules. */
  isPresent(): boolean | Promise<boolean>;
}

/** Uses each kind of expression that the agent's tables contain. */
const NFT_PROBE = `table ip trireme-probe {
  chain translate {
    type nat hook prerouting priority 0
    fib daddr type local ct state new numgen random mod 2 0 jhash ip saddr mod 2 0 dnat to 192.0.2.1
  }
  chain masquerading {
    type nat hook postrouting priority 0
    masquerade
  }
  chain refuse {
    reject
  }
}
`;

const OVERLAY: KernelFeature = {
  purpose: "container file systems",
  modules: ["overlay"],
  isPresent: () => /\toverlay$/m.test(readFileSync("/proc/filesystems", "utf8")),
};

const BRIDGE_NETFILTER: KernelFeature = {
  purpose: "Services and NetworkPolicies between pods of one node",
  modules: ["br_netfilter"],
  isPresent: () => existsSync("/proc/sys/net/bridge/bridge-nf-call-iptables"),
};

const KERNEL_FEATURES: readonly KernelFeature[] = [
  OVERLAY,
  BRIDGE_NETFILTER,
  {
    purpose: "network interfaces of pods",
    modules: ["veth"],
    isPresent: () =>
      existsSync("/sys/module/veth") || tryTool("unshare", ["--net", "ip", "link", "add", "type", "veth"]),
  },
  {
    purpose: "Services and NetworkPolicies",
    modules: [
      "nft_chain_nat",
      "nft_ct",
      "nft_fib_ipv4",
      "nft_hash",
      "nft_masq",
      "nft_nat",
      "nft_numgen",
      "nft_reject_ipv4",
    ],
    isPresent: () => tryTool("nft", ["-c", "-f", "-"], NFT_PROBE),
  },
];

/** Sysctls that pass bridged traffic between local pods through netfilter, including VLAN-tagged frames. */
export const BRIDGE_SYSCTLS = {
  "net.bridge.bridge-nf-call-iptables": "1",
  "net.bridge.bridge-nf-call-ip6tables": "1",
  "net.bridge.bridge-nf-filter-vlan-tagged": "1",
} as const;

/** Sysctls that a node needs in its network namespace. */
export const NODE_SYSCTLS = { "net.ipv4.ip_forward": "1", ...BRIDGE_SYSCTLS } as const;

/** Something that the kernel lacks, and the command that provides it. */
export interface KernelProblem {
  readonly message: string;
  readonly command: string;
  /** The missing modules. Empty for a sysctl. */
  readonly modules: readonly string[];
}

/** Loads the modules of the features that the kernel lacks. Returns a problem for each feature that is still missing. */
export async function loadKernelModules(features = KERNEL_FEATURES): Promise<KernelProblem[]> {
  const problems = await Promise.all(
    features.map(async (feature): Promise<KernelProblem[]> => {
      if (await feature.isPresent()) return [];
      // The exit code proves nothing: modprobe also fails for built-in modules if /lib/modules is missing.
      await tryTool("modprobe", ["-a", ...feature.modules]);
      return (await feature.isPresent()) ? [] : [problemOf(feature)];
    }),
  );
  return problems.flat();
}

function problemOf({ modules, purpose }: KernelFeature): KernelProblem {
  const message = `the kernel lacks ${modules.join(", ")} (needed for ${purpose})`;
  return { message, command: `modprobe -a ${modules.join(" ")}`, modules };
}

/**
 * Returns what the kernel lacks for a node, and changes nothing. Unless the node has started, sysctls and modules that
 * can be loaded do not count, because the start provides them.
 */
export async function inspectKernel(hasStarted: boolean): Promise<KernelProblem[]> {
  const problems: KernelProblem[] = [];
  for (const feature of KERNEL_FEATURES) {
    if (await feature.isPresent()) continue;
    if (!hasStarted && (await tryTool("modprobe", ["--dry-run", "-a", ...feature.modules]))) continue;
    // The agent has tried plain modprobe. Hardening guides disable modules with an `install` line.
    problems.push({ ...problemOf(feature), command: `modprobe --ignore-install -a ${feature.modules.join(" ")}` });
  }
  for (const [name, value] of hasStarted ? Object.entries(NODE_SYSCTLS) : []) {
    const path = sysctlPath(name);
    // A missing file is a missing module.
    const found = existsSync(path) ? readFileSync(path, "utf8").trim() : value;
    const message = `sysctl ${name} is ${found}, not ${value}`;
    if (found !== value) problems.push({ message, command: `echo ${value} >${path}`, modules: [] });
  }
  return problems;
}

function sysctlPath(name: string): string {
  return `/proc/sys/${name.replaceAll(".", "/")}`;
}

/**
 * Loads the modules that must precede a node's processes: containerd checks for overlay only once, at its start. The
 * agent retries and reports those that are missing.
 *
 * `isolated` means that the nodes run in network namespaces of their own. Loading br_netfilter subjects all bridges of
 * the machine, such as those of virtual machines, to its firewall. That is then reverted in the caller's namespace.
 */
export async function preloadKernelModules({ isolated = false } = {}): Promise<void> {
  const wasFiltering = await BRIDGE_NETFILTER.isPresent();
  await loadKernelModules([OVERLAY, BRIDGE_NETFILTER]);
  if (!isolated || wasFiltering) return;
  const names = ["iptables", "ip6tables", "arptables"].map((tables) => `net.bridge.bridge-nf-call-${tables}`);
  setSysctls(Object.fromEntries(names.map((name) => [name, "0"])));
}

/** Sets the sysctls that have another value. Returns their names, and a problem for each that cannot be set. */
export function setSysctls(sysctls: Readonly<Record<string, string>>): {
  readonly changed: string[];
  readonly problems: KernelProblem[];
} {
  const changed: string[] = [];
  const problems: KernelProblem[] = [];
  for (const [name, value] of Object.entries(sysctls)) {
    const path = sysctlPath(name);
    try {
      if (readFileSync(path, "utf8").trim() === value) continue;
      writeFileSync(path, value);
      changed.push(name);
    } catch (error) {
      const message = `failed to set sysctl ${name} (${errorFrom(error).message})`;
      problems.push({ message, command: `sysctl -w ${name}=${value}`, modules: [] });
    }
  }
  return { changed, problems };
}
