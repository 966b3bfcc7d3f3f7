/**
 * Publish and subscribe over NATS, at most once, between the components of a cluster.
 *
 * Callers must:
 * - build subjects with the functions of this package, and encode and decode payloads with its codecs;
 * - treat every message as a hint that may be lost, duplicated, late or out of order, and rely on the API for state;
 * - not depend on delivery: `publish` drops messages while disconnected.
 */
export type { Bus, BusHandler, PermissionViolation, BusStatus, Subscription } from "./bus.ts";
export {
  type NatsCredentials,
  type NatsSigner,
  accountWithServers,
  createAccount,
  createOperator,
  createUser,
  createUserSeed,
  readClaims,
  signUser,
} from "./jwt.ts";
export {
  type Ack,
  type Backlog,
  type Demand,
  type Means,
  type PodUsage,
  type DiskUsage,
  type Sample,
  type Traffic,
  type StreamMessage,
  type Usage,
  DEMAND_WINDOWS_MS,
  MAX_FAILING_PATH,
  MAX_JOBS,
  MAX_LATENCY_MS,
  MAX_REQUESTS,
  RECENT_MS,
  ackCodec,
  commonestPaths,
  heartbeatCodec,
  sampleCodec,
  streamCodec,
} from "./messages.ts";
export { encodeSample } from "./sample-size.ts";
export { SAMPLE_TTL_MS, UsageCache } from "./usage-cache.ts";
export { pack, unpack } from "./msgpack.ts";
export { publicKeyOfSeed } from "./nkeys.ts";
export {
  type BusPermissions,
  controllersPermissions,
  dnsPermissions,
  nodePermissions,
  relayPermissions,
  schedulerPermissions,
} from "./permissions.ts";
export { natsMonitorHost, natsServerConfig } from "./server-config.ts";
export {
  ALL,
  ackSubject,
  acksOfNode,
  acksOfTopic,
  eventSubject,
  heartbeatSubject,
  nodeOfSubject,
  nodePeersSubject,
  ownNodeSubject,
  patternCovers,
  podAddressesSubject,
  podsOnNodeSubject,
  sampleSubject,
  subjectMatches,
} from "./subjects.ts";
export { listen } from "./listen.ts";
export { type Envelope, type MemoryHub, createMemoryHub } from "./memory-bus.ts";
export { type BusTls, createNatsBus } from "./nats-bus.ts";
export { type StreamPosition, compareStreamMessage } from "./stream-position.ts";
export { StreamKey, StreamSigner, hasFreshProof } from "./stream-proof.ts";
export { type StreamChange, StreamPublisher } from "./stream-publisher.ts";
