import { flag } from "@trireme/config";
import type { ConfigOf } from "@trireme/config";

export const agentFlags = {
  name: flag.string({ help: "Name of the node, unique in the cluster." }),
  address: flag.string({ help: "Address of the node, reachable from all other machines." }),
  externalAddress: flag.string({ help: "Public address that NAT translates to --address.", optional: true }),
  externalCloudProvider: flag.boolean({ help: "Register for an external cloud controller.", default: false }),
  providerId: flag.string({ help: "ID of the machine in its cloud.", optional: true }),
  withServer: flag.boolean({ help: "Reserve CPU and memory for a control plane on this machine.", default: false }),
  dir: flag.string({ help: "Directory of the agent's state." }),
  pkiDir: flag.string({ help: "Directory of ca.crt, node.crt, node.key and nats-creds/node.json." }),
  apiServers: flag.hostPorts({ help: "Addresses of all apiservers." }),
  natsUrls: flag.hostPorts({ help: "Addresses of all NATS servers.", default: [] }),
  serversFile: flag.string({
    help: "File with the current list of servers. Overrides the flags.",
    optional: true,
  }),
  criSocket: flag.string({ help: "Socket of the container runtime." }),
  runtimeReleases: flag.string({ help: "Versions of containerd, runc and Node, as NAME=RELEASE,...", default: "" }),
  clusterDnsDomain: flag.string({ help: "DNS domain of the cluster.", default: "cluster.local" }),
  cgroupParent: flag.string({ help: "Parent cgroup of all pods.", default: "/trireme/pods" }),
  clusterName: flag.string({ help: "Name of the cluster, for logs.", default: "local" }),
  parallelStarts: flag.int({
    help: "Maximum number of concurrent pod starts. 0: two per CPU, at most 8.",
    default: 0,
    max: 64,
  }),
  shutdownFile: flag.string({
    help: "While this file exists, the node terminates its pods and starts no others. Contains their grace period in seconds.",
    optional: true,
  }),
  httpsPort: flag.int({ help: "Port of /healthz and /metrics.", default: 10_250, min: 1, max: 65_535 }),
  grpcPort: flag.int({ help: "Port of NodeService.", default: 10_251, min: 1, max: 65_535 }),
} as const;

export type AgentConfig = ConfigOf<typeof agentFlags>;
