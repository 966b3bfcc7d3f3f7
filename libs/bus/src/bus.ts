/** Connection state of a {@link Bus}. */
export type BusStatus = "connected" | "disconnected";

/** Handles a subscription's messages, which arrive in order per publisher. Must not throw. */
export type BusHandler = (payload: Uint8Array, subject: string) => void;

/** A publish or subscribe that the server denied because the identity lacks permission. */
export interface PermissionViolation {
  readonly operation: "publish" | "subscribe";
  readonly subject: string;
}

export interface SubscribeOptions {
  /** Called once if the server denies the subscription, in which case no messages are delivered. */
  readonly onPermissionViolation?: (refusal: PermissionViolation) => void;
}

/** A subscription. Survives reconnects. */
export interface Subscription {
  unsubscribe(): void;
}

/**
 * At-most-once publish and subscribe. Subjects are dot-separated tokens; in a pattern `*` matches one token and a final
 * `>` all remaining ones. Publishing and subscribing never block, so callers keep working while NATS is down.
 */
export interface Bus {
  /**
   * Publishes a message. Drops and counts it if the bus is disconnected, the send buffer is full, or the payload
   * exceeds {@link MAX_PAYLOAD_BYTES}.
   */
  publish(subject: string, payload: Uint8Array): void;
  /** Subscribes now and after each reconnect. May be called while disconnected. */
  subscribe(subject: string, handler: BusHandler, options?: SubscribeOptions): Subscription;
  status(): BusStatus;
  /** Tolerates this much more silence before the server is pinged, until the next call. */
  expectPause?(ms: number): void;
  /** Calls `listener` on each change of status. Returns a function that removes the listener. */
  onStatus(listener: (status: BusStatus) => void): () => void;
  /** Calls `listener` for each publish that the server denied. Returns a function that removes the listener. */
  onPermissionViolation(listener: (refusal: PermissionViolation) => void): () => void;
  /**
   * Resolves once the server has received all published messages. Rejects with `ServiceUnavailable` if disconnected.
   */
  flush(): Promise<void>;
  /** Flushes if connected, then closes. Idempotent. Afterwards `publish` is a no-op and no handler is called. */
  close(): Promise<void>;
}

/**
 * Maximum payload size, well below the server's 1 MiB limit. Large enough for a stream event with an object of
 * {@link MAX_STREAM_OBJECT_BYTES}, or for one node's batch of samples or acknowledgements.
 */
export const MAX_PAYLOAD_BYTES = 256 * 1024;

/** Maximum size of an object embedded in a stream event. Consumers fetch larger objects from the API. */
export const MAX_STREAM_OBJECT_BYTES = 64 * 1024;
