/**
 * Typed API client with failover between apiservers.
 *
 * Callers must:
 *
 * - create one client per identity and process, and `close()` it;
 * - branch on an error's `code`, which is the Status reason;
 * - read the object before repeating a write after `Unknown`: the write was sent, but no response arrived. The client
 *   retries only reads and requests that were never sent.
 */
export { type ClientTls, checkServer } from "./client-tls.ts";
export { type ClientOptions, createApiClient, requestJson } from "./client.ts";
export { CERTIFICATE_EXTRA, delegatedAuthorizer } from "./delegated-authorizer.ts";
export {
  type DiscoveredResource,
  EMPTY_RESOURCES_PATH,
  discoverEmptyResources,
  discoverResources,
} from "./discovery.ts";
export {
  type ContextSettings,
  type Kubeconfig,
  SERVERS_EXTENSION,
  clusterOfContext,
  contextSettings,
  loadKubeconfig,
} from "./kubeconfig.ts";
export { type LogLine, LogLines } from "./log-lines.ts";
export { collectionPath, objectPath, queryString } from "./paths.ts";
export { projectStore } from "./project-store.ts";
export {
  type ImageListClient,
  addPushedImage,
  isPushedImage,
  listPushedImages,
  pushedImageKey,
  removePushedImage,
} from "./pushed-images.ts";
export { ServerPool } from "./server-pool.ts";
export { errorFromResponse, errorFromStatus } from "./status-error.ts";
export type { ClientTiming } from "./timing.ts";
export type {
  ApiClient,
  ApiList,
  ApiObject,
  DeleteOptions,
  ListOptions,
  PatchOptions,
  RawOptions,
  RawResponse,
  ResourceClient,
  ResourceRef,
  ServerSwitch,
  StreamingClient,
  WatchEvent,
  WatchOptions,
} from "./types.ts";
export { BATCH_MEDIA_TYPE, MAX_BATCH_ITEMS } from "./create-batcher.ts";
