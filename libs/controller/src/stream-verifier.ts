import { STREAM_KEY_ANNOTATION } from "@trireme/api";
import { type Clock, systemClock } from "@trireme/base";
import { StreamKey, hasFreshProof } from "@trireme/bus";
import { type Logger, silentLogger } from "@trireme/telemetry";
import { type LeaseObject, electionLeaseName } from "./election-lease.ts";

/** Whether the relay published this payload on this subject. */
export type StreamVerifier = (subject: string, payload: Uint8Array) => boolean;

/** Minimum pause between reads of the key. Bounds the load that forged messages put on the API. */
const READ_PAUSE_MS = 1000;
const LOG_EVERY_MS = 60_000;

/** Verifies messages with the key in the relay's Lease, and reads the Lease again when a signature does not match. */
export function createStreamVerifier(
  getLease: (name: string) => Promise<LeaseObject>,
  clock: Clock = systemClock,
  log: Logger = silentLogger,
): StreamVerifier {
  let key: StreamKey | undefined;
  let nextReadAt = -Infinity;
  let nextLogAt = -Infinity;

  function isLogDue(): boolean {
    if (clock.monotonic() < nextLogAt) return false;
    nextLogAt = clock.monotonic() + LOG_EVERY_MS;
    return true;
  }

  async function readKey(): Promise<void> {
    nextReadAt = Infinity;
    try {
      const text = (await getLease(electionLeaseName("relay"))).metadata.annotations?.[STREAM_KEY_ANNOTATION];
      key = text === undefined ? undefined : new StreamKey(text);
    } catch (err) {
      if (isLogDue()) log.warn("failed to read stream key, using api watch", { err });
    }
    nextReadAt = clock.monotonic() + READ_PAUSE_MS;
  }

  return (subject, payload) => {
    if (key?.verifies(subject, payload, clock.now()) === true) return true;
    if (hasFreshProof(payload, clock.now())) {
      if (clock.monotonic() >= nextReadAt) void readKey();
    } else if (isLogDue()) {
      log.warn("dropped unsigned or expired stream message, check clocks and server versions", { subject });
    }
    return false;
  };
}
