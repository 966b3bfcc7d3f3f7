/**
 * The node agent: runs the pods bound to a node and proxies Service traffic.
 *
 * Must run as root in the node's network namespace, with a container runtime that keeps running when the agent stops.
 * Tests construct the exported classes with fake dependencies.
 */
export { BlobUploads } from "./images/blob-uploads.ts";
export { ImageCollector } from "./images/image-collector.ts";
export { PullRecords } from "./images/pull-records.ts";
export { PushedImages } from "./images/pushed-images.ts";
export { PROXY_GID } from "./ingress/identity.ts";
export { IngressProxy, type IngressProxyOptions } from "./ingress/ingress-proxy.ts";
export { Kubelet, type KubeletApi } from "./kubelet.ts";
export { AgentMetrics } from "./metrics.ts";
export { BridgePorts } from "./network/bridge-ports.ts";
export { Routes } from "./network/routes.ts";
export { Tunnels } from "./network/tunnels.ts";
export { wireguardKey } from "./network/wireguard.ts";
export { Announcer } from "./network/announcer.ts";
export { containerConfig, sandboxConfig } from "./pods/cri-config.ts";
export { sandboxSeccompFile } from "./pods/sandbox-seccomp.ts";
export { PolicyEnforcer, type PolicyEnforcerOptions } from "./policy/enforcer.ts";
export { ServiceProxy } from "./proxy/proxy.ts";
