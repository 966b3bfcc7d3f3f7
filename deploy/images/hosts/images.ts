import { relative } from "node:path";
import { pinnedRuntime, runtimeFiles } from "@trireme/machine";
import type { DebianLayer, FilesLayer, ImageRecipe, LayerRecipe, NodeLayer } from "../recipe.ts";

/**
 * Images for running servers and nodes as containers. The base image is built from Debian packages and can be replaced
 * with any Debian 12 image; see README.md.
 */

/** Default base image. Override it with `docker build --build-arg BASE=...`. */
export const BASE = "trireme.local/debian:12";

const APPLETS =
  "[ awk basename cat chmod chown cp cut date dd df dirname du echo env expr false find grep head hostname id kill ln ls mkdir " +
  "mktemp mv nc ps pwd readlink rm rmdir sed sh sleep sort stat sync tail tar test touch tr true uname vi wc which xargs";

/** Base filesystem: merged-/usr layout, the root user, and a shell. */
const layout: FilesLayer = {
  from: "files",
  folders: {
    root: 0o700,
    tmp: 0o1777,
    run: 0o755,
    proc: 0o555,
    sys: 0o555,
    "usr/bin": 0o755,
    "usr/sbin": 0o755,
    "usr/lib": 0o755,
    "usr/lib64": 0o755,
    "var/lib": 0o755,
    "var/log": 0o755,
    "var/tmp": 0o1777,
  },
  links: {
    bin: "usr/bin",
    sbin: "usr/sbin",
    lib: "usr/lib",
    lib64: "usr/lib64",
    "var/run": "/run",
    ...Object.fromEntries(APPLETS.split(" ").map((name) => [`usr/bin/${name}`, "busybox"])),
  },
  texts: {
    "etc/passwd": "root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/false\n",
    "etc/group": "root:x:0:\nnogroup:x:65534:\n",
    "etc/nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
  },
};

/** Packages that are only needed at install time. The image build unpacks packages without installing them. */
export const INSTALLERS = [
  "adduser",
  "debconf",
  "dpkg",
  "init-system-helpers",
  "lsb-base",
  "perl",
  "sensible-utils",
  "ucf",
];

const base: DebianLayer = {
  from: "debian",
  packages: ["busybox-static", "libatomic1", "libc6", "libgcc-s1", "libstdc++6", "zlib1g"],
  without: INSTALLERS,
  // Drop the unused gconv (character set conversion) and Perl modules.
  drop: ["usr/lib/*/gconv/*", "usr/lib/*/perl/*"],
};

/** Packages common to servers and nodes: tini (PID 1), and mount and network tools. */
const common: DebianLayer = {
  from: "debian",
  packages: ["tini", "iproute2", "mount", "util-linux"],
  without: INSTALLERS,
  drop: ["usr/lib/*/tc/*"],
};

const serverPackages: DebianLayer = { from: "debian", packages: ["nats-server"], without: INSTALLERS };

const nodePackages: DebianLayer = {
  from: "debian",
  packages: ["nftables", "iptables", "conntrack", "kmod", "haproxy", "wireguard-tools", "libseccomp2"],
  without: INSTALLERS,
};

const runtimePackages: DebianLayer = {
  from: "debian",
  packages: ["containerd", "runc", "containernetworking-plugins"],
  without: INSTALLERS,
  // The agent uses only the CNI plugins bridge, host-local, loopback and portmap.
  drop: [
    "usr/bin/containerd-stress",
    "usr/bin/containerd-shim",
    "usr/bin/containerd-shim-runc-v1",
    ..."bandwidth dhcp firewall host-device ipvlan macvlan ptp sbr static tuning vlan vrf"
      .split(" ")
      .map((name) => `usr/lib/cni/${name}`),
  ],
};

/** Returns a layer with some programs of the pinned runtime, or `fallback` if the checkout does not have it. */
function runtimeLayer(isWanted: (name: string) => boolean, fallback: DebianLayer): LayerRecipe {
  const folder = pinnedRuntime();
  if (folder === undefined) return fallback;
  const names = runtimeFiles(folder).filter((name) => name === "pins.json" || isWanted(name));
  const from = relative(import.meta.dirname, folder);
  const copy = Object.fromEntries(names.map((name) => [`opt/trireme/runtime/${name}`, `${from}/${name}`]));
  return { from: "files", copy, executable: Object.keys(copy).filter((path) => !path.includes(".")) };
}

const serverRuntime = runtimeLayer((name) => name.startsWith("nats-server"), serverPackages);
const nodeRuntime = runtimeLayer((name) => /^(?:cni\/|container|ctr|runc)/.test(name), runtimePackages);

/** Links that update-alternatives would create. */
const alternatives: FilesLayer = {
  from: "files",
  links: Object.fromEntries(
    ["iptables", "iptables-save", "iptables-restore", "ip6tables", "ip6tables-save", "ip6tables-restore"].map(
      (name) => [`usr/sbin/${name}`, "xtables-nft-multi"],
    ),
  ),
};

const node: NodeLayer = { from: "node" };

/** Returns the `copy` entries for the named bundles, the supervisor and the CLI. */
const bundlesOf = (names: readonly string[]): Readonly<Record<string, string>> =>
  Object.fromEntries(
    [...names.flatMap((name) => [`${name}.mjs`, `${name}.js`]), "supervisor.mjs", "cli.mjs", "cli-main.mjs", "cli"].map(
      (file) => [`opt/trireme/.build/${file}`, `../../../.build/${file}`],
    ),
  );

const EXECUTABLE = ["usr/local/bin/tri", "usr/local/bin/start-host", "usr/local/bin/host-healthy"];

const hostFiles: Readonly<Record<string, string>> = {
  "usr/local/bin/tri": "tri.sh",
  "usr/local/bin/start-host": "start.sh",
  "usr/local/bin/host-healthy": "healthy.mjs",
};

const serverFiles: FilesLayer = {
  from: "files",
  copy: {
    ...hostFiles,
    ...bundlesOf(["state-store", "control", "backup-job", "yaml", "compose", "scheduler", "controllers", "simulate"]),
    "opt/trireme/.build/ui": "../../../.build/ui",
  },
  executable: EXECUTABLE,
};

const nodeFiles: FilesLayer = {
  from: "files",
  copy: {
    ...hostFiles,
    ...bundlesOf(["node-agent", "dns"]),
    "opt/trireme/.build/copier.mjs": "../../../.build/copier.mjs",
    "opt/trireme/.build/volume-helper.mjs": "../../../.build/volume-helper.mjs",
    "opt/trireme/.build/monitor.mjs": "../../../.build/monitor.mjs",
    "opt/trireme/.build/udp-relay.mjs": "../../../.build/udp-relay.mjs",
    "opt/trireme/.build/images": "../../../.build/images",
    "opt/trireme/.build/patroni": "../../../.build/patroni",
  },
  executable: EXECUTABLE,
};

const SECOND = 1_000_000_000;

/** Docker health check. Startup can take up to 30 seconds. */
const healthcheck = {
  test: ["CMD", "host-healthy"],
  intervalNs: 10 * SECOND,
  timeoutNs: 4 * SECOND,
  startPeriodNs: 60 * SECOND,
  retries: 3,
};

/** Data directory for a server or node. */
const DATA = "/var/lib/trireme";

/** The layers with Debian's programs for both servers and nodes, without Trireme. */
export const programLayers: readonly LayerRecipe[] = [
  layout,
  base,
  node,
  common,
  serverPackages,
  nodePackages,
  runtimePackages,
  alternatives,
];

export const images: readonly ImageRecipe[] = [
  { name: BASE, layers: [layout, base], config: { entrypoint: ["/bin/sh"] } },
  {
    name: "trireme.local/control-plane:1",
    layers: [layout, base, node, common, serverRuntime, serverFiles],
    config: {
      entrypoint: ["/usr/bin/tini", "--", "start-host", "server"],
      exposedPorts: ["6443/tcp", "6444/tcp"],
      volumes: [DATA],
      healthcheck,
    },
  },
  {
    name: "trireme.local/node:1",
    layers: [layout, base, node, common, nodePackages, alternatives, nodeRuntime, nodeFiles],
    config: { entrypoint: ["/usr/bin/tini", "--", "start-host", "agent"], volumes: [DATA], healthcheck },
  },
];
