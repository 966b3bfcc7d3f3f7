import { TriremeError } from "@trireme/base";
import type { Machine } from "../machine.ts";
import { REQUIRED_PROGRAMS, type Version, findCniFolder, inspectProgram, isOlder } from "../required-programs.ts";
import { criSocketOf } from "./processes.ts";
import { USERNS_HANDLER, usernsRuntimeOf } from "./userns-runtime.ts";

/** The pod sandbox image, built by deploy/images. */
export const PAUSE_IMAGE = "trireme.local/pause:1";

/** The CNI library of each runtime on the machine caches its results here. */
export const CNI_RESULTS = "/var/lib/cni/results";

/** Returns the folder of a node's blobs. containerd creates it with the first blob, and never syncs it. */
export function blobFolderOf({ dir }: Pick<Machine, "dir">): string {
  return `${dir}/containerd/root/io.containerd.content.v1.content/blobs/sha256`;
}

/** Returns the folder in which containerd keeps the mounted files of sandboxes and containers, in all its versions. */
export function criFolderOf({ dir }: Pick<Machine, "dir">): string {
  return `${dir}/containerd/root/io.containerd.grpc.v1.cri`;
}

/**
 * The plugins that a node does not use, under their ids in all versions; containerd ignores an id that it lacks. It has
 * no allow-list, so test/integration/containerd.test.ts compares the remaining plugins with one.
 */
const UNUSED_PLUGINS = [
  // The restart monitor runs a program that a container's labels name, and an image can set them (CVE-2026-53488).
  "internal.v1.restart",
  "monitor.container.v1.restart",
  "internal.v1.opt",
  "internal.v1.tracing",
  "tracing.processor.v1.otlp",
  "ttrpc.v1.otelttrpc",
  "monitor.v1.cgroups",
  "monitor.task.v1.cgroups",
  "grpc.v1.healthcheck",
  "grpc.v1.sandboxes",
  "grpc.v1.sandbox-controllers",
  "differ.v1.erofs",
  ...["aufs", "blockfile", "btrfs", "devmapper", "erofs", "native", "zfs"].map((name) => `snapshotter.v1.${name}`),
].map((id) => `io.containerd.${id}`);

/** The installed container runtime. */
export interface Runtime {
  /** The version of containerd. */
  readonly version: Version;
  readonly cniFolder: string;
}

/** Returns the runtime of this machine. Throws NotFound if it is missing or unusable. */
export function findRuntime(): Runtime {
  const { found, problem } = inspectProgram(REQUIRED_PROGRAMS.find(({ name }) => name === "containerd")!);
  const cniFolder = findCniFolder();
  if (found !== undefined && problem === undefined && cniFolder !== undefined) return { version: found, cniFolder };
  const cause = cniFolder === undefined ? "CNI plugins: not found" : `containerd: ${problem ?? "unknown version"}`;
  throw new TriremeError("NotFound", cause, { fix: "run tri doctor" });
}

/**
 * Returns the flags with which `ctr` imports and pushes images itself. By default ctr 2 uses the transfer service, which
 * the containerd 1.6 of a node that is leaving the system's runtime lacks.
 */
export function localCtrFlags(): string[] {
  return isOlder(findRuntime().version, [2, 0]) ? [] : ["--local"];
}

/**
 * Renders a node's containerd configuration: version 2 for containerd 1.x, version 3 for later ones. All paths are per
 * node, because the machine may run other nodes and Docker. For the same reason it imports no files and disables NRI,
 * whose socket is machine-wide.
 */
export function containerdConfig(host: Machine, runtime: Runtime): string {
  const dir = `${host.dir}/containerd`;
  const isLegacy = isOlder(runtime.version, [2, 0]);
  return `version = ${isLegacy ? 2 : 3}
root = "${dir}/root"
state = "${dir}/state"
imports = []
disabled_plugins = ${JSON.stringify(UNUSED_PLUGINS)}

[grpc]
  address = "${criSocketOf(host)}"

[ttrpc]
  address = "${criSocketOf(host)}.ttrpc"

[plugins."io.containerd.nri.v1.nri"]
  disable = true

${isLegacy ? criVersion2(host, runtime) : criVersion3(host, runtime)}`;
}

function criVersion2(host: Machine, { cniFolder }: Runtime): string {
  const cri = 'plugins."io.containerd.grpc.v1.cri"';
  return `[${cri}]
  sandbox_image = "${PAUSE_IMAGE}"
  stream_server_address = "127.0.0.1"
${runtimeSettings(host, cri, `bin_dir = "${cniFolder}"`)}
  [${cri}.registry]
    config_path = "${host.dir}/containerd/certs.d"
`;
}

/**
 * containerd 2.1 deprecates `bin_dir`, and pulls with its transfer service by default. The local pull is that of all
 * earlier versions.
 */
function criVersion3(host: Machine, { version, cniFolder }: Runtime): string {
  const images = 'plugins."io.containerd.cri.v1.images"';
  const runtime = 'plugins."io.containerd.cri.v1.runtime"';
  const isFirst = isOlder(version, [2, 1]);
  return `[${images}]${isFirst ? "" : "\n  use_local_image_pull = true"}
  [${images}.pinned_images]
    sandbox = "${PAUSE_IMAGE}"
  [${images}.registry]
    config_path = "${host.dir}/containerd/certs.d"

[${runtime}]
${runtimeSettings(host, runtime, isFirst ? `bin_dir = "${cniFolder}"` : `bin_dirs = ["${cniFolder}"]`)}
  [${runtime}.containerd.runtimes.${USERNS_HANDLER}]
    runtime_type = "io.containerd.runc.v2"
    [${runtime}.containerd.runtimes.${USERNS_HANDLER}.options]
      BinaryName = "${usernsRuntimeOf(host.dir)}"
      Root = "${host.dir}/containerd/state/runc"
`;
}

/**
 * Renders the settings of a table that both versions share. `restrict_oom_score_adj` removes the need for
 * CAP_SYS_RESOURCE. Network namespaces are mounted under the state directory to keep nodes separate. As under
 * Docker, any user may ping and listen on low ports in a pod's own network namespace, unless the pod sets these sysctls.
 */
function runtimeSettings({ dir }: Machine, table: string, cniPlugins: string): string {
  return `  restrict_oom_score_adj = true
  netns_mounts_under_state_dir = true
  enable_unprivileged_ports = true
  enable_unprivileged_icmp = true
  [${table}.containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
    [${table}.containerd.runtimes.runc.options]
      # runc's own state, by default in /run/containerd, which this node does not own.
      Root = "${dir}/containerd/state/runc"
  [${table}.cni]
    ${cniPlugins}
    conf_dir = "${dir}/cni"`;
}
