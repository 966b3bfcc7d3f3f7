// Kubernetes' nodes: containerd with the configuration and images of Trireme's nodes, the kubelet and kube-proxy.
import { mkdirSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { DEFAULT_RANGES, containerdConfig, criSocketOf, findProgram, findRuntime } from "@trireme/machine";
import { ROOT } from "../../e2e/cluster.ts";
import { must } from "../../e2e/process.ts";
import { DIR, type Daemons, type Host, dirOf } from "./hosts.ts";
import type { Programs } from "./programs.ts";
import { CA, CLIENT_RATE, kubeconfigFileOf } from "./servers.ts";

const IMAGES = join(ROOT, ".build/images/images.tar");

/** Machine-wide sysctls that the kubelet requires. A node's mount namespace covers them with ordinary files. */
const KUBELET_SYSCTLS = {
  "vm/overcommit_memory": 1,
  "vm/panic_on_oom": 0,
  "kernel/panic": 10,
  "kernel/panic_on_oops": 1,
  "kernel/keys/root_maxkeys": 1_000_000,
  "kernel/keys/root_maxbytes": 25_000_000,
};

const podCidrOf = (index: number): string => `10.244.${index}.0/24`;

/**
 * Renders the script that prepares a node's new mount namespace and executes its arguments. The node gets its own
 * /var/lib, /var/log and /run, because some paths of the kubelet and containerd cannot be configured.
 */
function mountScript(dir: string): string {
  return [
    `mkdir -p ${dir}/lib/${basename(DIR)} ${dir}/log`,
    `mount --bind ${DIR} ${dir}/lib/${basename(DIR)}`,
    `mount --rbind ${dir}/lib /var/lib`,
    `mount --bind ${dir}/log /var/log`,
    "mount -t tmpfs tmpfs /run",
    ...Object.entries(KUBELET_SYSCTLS).flatMap(([name, value]) => [
      `echo ${value} >/run/${basename(name)}`,
      `mount --bind /run/${basename(name)} /proc/sys/${name}`,
    ]),
    // unshare has made all mounts private, so they are not shared with the machine.
    "mount --make-rshared /",
    'exec "$@"',
  ].join("\n");
}

function cniConfig(podCidr: string): object {
  const ipam = { type: "host-local", ranges: [[{ subnet: podCidr }]], routes: [{ dst: "0.0.0.0/0" }] };
  const bridge = { type: "bridge", bridge: "cni0", isGateway: true, hairpinMode: true, ipam };
  const portmap = { type: "portmap", capabilities: { portMappings: true } };
  return { cniVersion: "0.4.0", name: "pods", plugins: [bridge, portmap] };
}

function kubeletConfig(node: Host): object {
  return {
    apiVersion: "kubelet.config.k8s.io/v1beta1",
    kind: "KubeletConfiguration",
    containerRuntimeEndpoint: `unix://${criSocketOf({ dir: dirOf(node) })}`,
    authentication: { x509: { clientCAFile: CA } },
    kubeAPIQPS: CLIENT_RATE,
    kubeAPIBurst: CLIENT_RATE,
    cgroupRoot: node.cgroup,
    clusterDNS: ["10.96.0.10"],
    clusterDomain: "cluster.local",
    resolvConf: "",
    volumePluginDir: `${dirOf(node)}/volume-plugins`,
    // Exit instead of changing a sysctl of the machine.
    protectKernelDefaults: true,
    // The remaining settings make the kubelet independent of the machine's capabilities, swap and free disk space.
    oomScoreAdj: 0,
    failSwapOn: false,
    failCgroupV1: false,
    imageGCHighThresholdPercent: 100,
    evictionHard: { "memory.available": "100Mi" },
  };
}

function proxyConfig(server: Host): object {
  return {
    apiVersion: "kubeproxy.config.k8s.io/v1alpha1",
    kind: "KubeProxyConfiguration",
    mode: "nftables",
    clientConnection: { kubeconfig: kubeconfigFileOf(server), qps: CLIENT_RATE, burst: CLIENT_RATE },
    clusterCIDR: DEFAULT_RANGES.podCidr,
    oomScoreAdj: 0,
    // The size of the conntrack table is machine-wide. Zero leaves it unchanged.
    conntrack: { maxPerCore: 0 },
  };
}

/** Starts containerd in a new mount namespace and imports the images. Returns the pid. */
async function startRuntime(daemons: Daemons, node: Host, podCidr: string): Promise<number> {
  const dir = dirOf(node);
  const config = `${dir}/containerd.toml`;
  mkdirSync(`${dir}/cni`);
  writeFileSync(`${dir}/cni/10-pods.conflist`, JSON.stringify(cniConfig(podCidr)));
  writeFileSync(config, containerdConfig({ ...node, role: "node", dir }, findRuntime()));
  const unshare = ["unshare", "--mount", "--propagation=private", "sh", "-ec", mountScript(dir), "sh"];
  const pid = daemons.start(node, findProgram("containerd")!, { config }, unshare);
  const ctr = (...args: string[]) =>
    must("ctr", ["--connect-timeout=1s", "-a", criSocketOf({ dir }), "-n", "k8s.io", ...args]);
  await daemons.waitFor(`containerd of ${node.name} responds`, () => ctr("version"));
  await ctr("images", "import", IMAGES);
  return pid;
}

/** Starts the nodes, and spreads them over the servers. Does not wait until they are ready. */
export async function startNodes(
  daemons: Daemons,
  programs: Programs,
  { servers, nodes }: { readonly servers: readonly Host[]; readonly nodes: readonly Host[] },
): Promise<void> {
  for (const [index, node] of nodes.entries()) {
    const routes = nodes.flatMap((peer, at) =>
      peer === node ? [] : [`ip route add ${podCidrOf(at)} via ${peer.address}`],
    );
    const network = ["echo 1 >/proc/sys/net/ipv4/ip_forward", ...routes].join("\n");
    await must("nsenter", [`--net=/run/netns/${node.netns}`, "sh", "-ec", network]);
    const enter = ["nsenter", "--mount", `--target=${await startRuntime(daemons, node, podCidrOf(index))}`];
    const server = servers[index % servers.length]!;
    const start = (name: "kubelet" | "kube-proxy", settings: object, flags: Record<string, string> = {}): void => {
      const config = `${dirOf(node)}/${name}.json`;
      writeFileSync(config, JSON.stringify(settings));
      daemons.start(node, programs[name], { config, "hostname-override": node.name, ...flags }, enter);
    };
    start("kubelet", kubeletConfig(node), { kubeconfig: kubeconfigFileOf(server), "node-ip": node.address });
    start("kube-proxy", proxyConfig(server));
  }
}
