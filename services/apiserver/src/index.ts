/**
 * The apiserver: Kubernetes REST API, gRPC API `trireme.api.v1`, watch cache and event relay. See DESIGN.md.
 *
 * Call `connectApiserver(config, log)`, which connects to store and bus, or `createApiserver(config, deps)` with
 * existing connections; then `start()` and `stop()`.
 */
export { type Apiserver, type ApiserverDeps, type MetricsEndpoint, createApiserver } from "./app.ts";
export { type GatewayOptions, runGateway } from "./backups/gateway/server.ts";
export { type OffSitePrune, pruneOffSite } from "./backups/off-site.ts";
export type { SweepResult } from "./backups/sweep.ts";
export { type ApiserverConfig, apiserverFlags } from "./config.ts";
export { type ConnectedApiserver, connectApiserver } from "./connections.ts";
export {
  type MemoryApi,
  type MemoryApiOptions,
  type MemoryRequest,
  type ObjectChange,
  startMemoryApi,
} from "./memory-api.ts";
