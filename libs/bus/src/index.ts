/**
 * Publish and subscribe over NATS, at most once, between the components of a cluster.
 *
 * Callers must:
 * - build subjects with the functions of this package, and encode and decode payloads with its codecs;
 * - treat every message as a hint that may be lost, duplicated, late or out of order, and rely on the API for state;
 * - not depend on delivery: `publish` drops messages while disconnected.
 */
export type { Bus, BusHandler, PermissionViolation, BusStatus, SubscribeOptions, Subscription } from "./bus.ts";
export type { Codec } from "./codec.ts";
export {
  type NatsCredentials,
  type NatsSigner,
  type NatsUserClaims,
  createAccount,
  createOperator,
  createUser,
  createUserSeed,
  readClaims,
  signUser,
} from "./jwt.ts";
export {
  type Ack,
  type EventType,
  type Heartbeat,
  type PodUsage,
  type DiskUsage,
  type Sample,
  type Traffic,
  type StreamBookmark,
  type StreamEvent,
  type StreamMessage,
  type Usage,
  MAX_LATENCY_MS,
  MAX_REQUESTS,
  ackCodec,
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
export { type NatsServerOptions, natsMonitorHost, natsServerConfig } from "./server-config.ts";
export {
  ALL,
  type GroupResource,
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
export { type ListenOptions, listen } from "./listen.ts";
export { type Envelope, type MemoryHub, type Network, createMemoryHub } from "./memory-bus.ts";
export { type BusTls, type NatsBusOptions, createNatsBus } from "./nats-bus.ts";
export { type StreamPosition, type StreamVerdict, compareStreamMessage } from "./stream-position.ts";
export { StreamKey, StreamSigner, hasFreshProof } from "./stream-proof.ts";
export { type StreamChange, StreamPublisher, type StreamPublisherOptions } from "./stream-publisher.ts";
