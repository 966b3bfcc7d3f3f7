/** The control plane in one thread and in virtual time, for `tri node simulate` and the seeded tests. */
export type { MemoryApi, MemoryRequest, ObjectChange } from "@trireme/apiserver";
export { createVirtualClient } from "./client.ts";
export { type Component, SimulatedCluster } from "./cluster.ts";
export type { Network } from "./network.ts";
export { VirtualProcess, VirtualTime } from "./virtual-time.ts";
