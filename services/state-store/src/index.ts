/**
 * A member of the store: the Raft core and the state machine with their disk, network and client API. See DESIGN.md.
 *
 * Callers must create a `StoreApp` with a parsed configuration and certificates, call `start()` and `stop()`,
 * and exit the process in `onFatal`.
 */
export { StoreApp } from "./app.ts";
export { type StoreConfig, storeFlags } from "./config.ts";
export { replayLog, writeNewCluster } from "./recover.ts";
export { type StoreTls, readStoreTls } from "./tls.ts";
