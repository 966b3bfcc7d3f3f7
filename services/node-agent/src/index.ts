/**
 * The node agent: runs the pods bound to a node and proxies Service traffic.
 *
 * Must run as root in the node's network namespace, with a container runtime that keeps running when the agent stops.
 * Tests construct the exported classes with fake dependencies.
 */
export { BlobUploads } from "./pods/images/blob-uploads.ts";
export { ImageCollector } from "./pods/images/image-collector.ts";
export { PullRecords } from "./pods/images/pull-records.ts";
export { PushedImages } from "./pods/images/pushed-images.ts";
export { PROXY_GID } from "./traffic/network/sources.ts";
export { IngressProxy, type IngressProxyOptions } from "./traffic/ingress/ingress-proxy.ts";
export { Kubelet, type KubeletApi } from "./kubelet.ts";
export { AgentMetrics } from "./metrics.ts";
export { BridgePorts } from "./traffic/network/bridge-ports.ts";
export { ConntrackShares } from "./traffic/network/conntrack-shares.ts";
export { limitDnsQueries } from "./traffic/network/dns-limit.ts";
export { Routes } from "./traffic/network/routes.ts";
export { Tunnels } from "./traffic/network/tunnels.ts";
export { wireguardKey } from "./traffic/network/wireguard.ts";
export { Announcer } from "./traffic/network/announcer.ts";
export { containerConfig, sandboxConfig } from "./model/spec/cri-config.ts";
export { DiskOwner } from "./runtime/disk-owner.ts";
export { RuntimeRepair } from "./runtime/runtime-repair.ts";
export { sandboxSeccompFile } from "./runtime/sandbox-seccomp.ts";
export { PolicyEnforcer, type PolicyEnforcerOptions } from "./traffic/policy/enforcer.ts";
export { ServiceProxy } from "./traffic/proxy.ts";
