import type { Machine } from "../machine.ts";
import { criSocketOf } from "./processes.ts";

/** The pod sandbox image, built by deploy/images. */
export const PAUSE_IMAGE = "trireme.local/pause:1";

/**
 * Renders a node's containerd configuration. Root, state, socket and CNI paths are per node, because several nodes may
 * share a machine. `restrict_oom_score_adj` removes the need for CAP_SYS_RESOURCE. Network namespaces are mounted under
 * the state directory to keep nodes separate.
 */
export function containerdConfig(host: Machine): string {
  const dir = `${host.dir}/containerd`;
  return `version = 2
root = "${dir}/root"
state = "${dir}/state"

[grpc]
  address = "${criSocketOf(host)}"

[ttrpc]
  address = "${criSocketOf(host)}.ttrpc"

[plugins."io.containerd.internal.v1.opt"]
  path = "${dir}/opt"

[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "${PAUSE_IMAGE}"
  restrict_oom_score_adj = true
  netns_mounts_under_state_dir = true
  stream_server_address = "127.0.0.1"
  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
      # runc's own state, by default in /run/containerd, which this node does not own.
      Root = "${dir}/state/runc"
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "${host.dir}/cni"
  [plugins."io.containerd.grpc.v1.cri".registry]
    config_path = "${dir}/certs.d"
`;
}
