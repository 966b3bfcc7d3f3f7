/**
 * Test fixtures that several packages share: golden scripts, nats-servers, an ACME issuer and attacks on servers.
 *
 * Callers must stop what they start. Production code must not import this package.
 */
export {
  type Attack,
  type Attacker,
  type StreamAttack,
  attackWithConnections,
  attackWithStreams,
} from "./attackers.ts";
export { type ScriptCommand, type ScriptOutcome, rewriteScript, runScript } from "./datadriven.ts";
export { fakeTlsSocket } from "./fake-socket.ts";
export { inLinearTime } from "./linear-time.ts";
export { type NatsCluster, startNatsCluster } from "./nats-cluster.ts";
export { type Pebble, freePort, startPebble } from "./pebble.ts";
export { getAfterRenegotiation } from "./renegotiation.ts";
export { memoryTmpdir, startTickingClock } from "./stalls.ts";
