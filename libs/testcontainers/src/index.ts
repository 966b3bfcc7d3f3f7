/** Starts Trireme for a test: a cluster in a container, or a control plane without root. */
// For `getClient()`: the kinds, such as PODS, and the errors.
export * from "@trireme/grpc-client";
export type { Application } from "./application.ts";
export { type ControlPlane, type ControlPlaneOptions, startControlPlane } from "./control-plane.ts";
export { type DeployOptions, StartedTriremeContainer } from "./started-trireme-container.ts";
export type { RequestOptions, Traffic, TrafficReport } from "./traffic.ts";
export { TriremeContainer } from "./trireme-container.ts";
