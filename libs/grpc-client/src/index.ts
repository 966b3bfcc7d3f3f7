/**
 * Typed gRPC API client with failover between apiservers.
 *
 * Callers must:
 * - create one client per identity and `close` it;
 * - break out of a watch or log, or abort its signal, to end it;
 * - branch on a StatusError's `code` (the Kubernetes reason). After `Unknown`, read the object before repeating the
 *   write: it was sent, but no response arrived. The client retries only reads and calls that were never sent.
 */
export {
  type Applied,
  type ApplyOptions,
  type DeleteOptions,
  type GrpcClient,
  type PatchOptions,
  type ResourceClient,
  createGrpcClient,
} from "./client.ts";
export type { Identity } from "./credentials.ts";
export type { ExecOptions } from "./exec.ts";
export { type KubeconfigAccess, readKubeconfig } from "./kubeconfig.ts";
export type { LogLine } from "@trireme/client";
export type { LogOptions } from "./logs.ts";
export { type ErrorResource, type FieldViolation, StatusError } from "./status-error.ts";
export type { CallSettings, TransportOptions as GrpcClientOptions } from "./transport.ts";
export type { ListOptions, ObjectList, WatchEvent, WatchOptions } from "./watch.ts";
