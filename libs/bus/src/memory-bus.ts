import { TriremeError, assert } from "@trireme/base";
import {
  type Bus,
  type BusHandler,
  type PermissionViolation,
  type BusStatus,
  MAX_PAYLOAD_BYTES,
  type SubscribeOptions,
  type Subscription,
} from "./bus.ts";
import type { BusPermissions } from "./permissions.ts";
import { patternCovers, subjectMatches } from "./subjects.ts";

/** A message in flight. */
export interface Envelope {
  readonly subject: string;
  readonly payload: Uint8Array;
}

/**
 * Simulates faults: returns the messages to deliver in place of a published one, e.g. none, duplicates or delayed ones.
 */
export type Network = (envelope: Envelope) => readonly Envelope[];

interface MemorySubscription {
  readonly pattern: string;
  readonly handler: BusHandler;
  readonly options: SubscribeOptions;
}

/** An in-memory bus for tests and simulation. */
export interface MemoryHub {
  /** Creates a client. Without `permissions` it may publish and subscribe to everything. */
  connect(permissions?: BusPermissions): Bus;
  /** Starts or ends a simulated outage. Client status changes immediately. */
  setUp(up: boolean): void;
  /** Injects faults between publishers and subscribers. */
  setNetwork(network: Network): void;
  /** Delivers all messages in flight now instead of in a microtask. */
  deliver(): void;
}

/** Maximum number of messages in flight; only a test that publishes in an endless loop reaches it. */
const MAX_IN_FLIGHT = 1_000_000;

/** Creates an in-memory bus. Delivery is never re-entrant and keeps the order of publication. */
export function createMemoryHub(): MemoryHub {
  const clients = new Set<MemoryBus>();
  let up = true;
  let network: Network = (envelope) => [envelope];
  let inFlight: Envelope[] = [];
  let delivering = false;

  function deliver(): void {
    if (delivering) return;
    delivering = true;
    try {
      for (let next = inFlight.shift(); next !== undefined; next = inFlight.shift()) {
        for (const client of clients) client.receive(next);
      }
    } finally {
      delivering = false;
    }
  }

  function send(envelope: Envelope): void {
    for (const delivered of network(envelope)) inFlight.push(delivered);
    assert(inFlight.length < MAX_IN_FLIGHT, "too many messages in flight on the in-memory bus");
    queueMicrotask(deliver);
  }

  const hub: MemoryHub = {
    connect(permissions) {
      const client = new MemoryBus(permissions, send, deliver, () => clients.delete(client));
      clients.add(client);
      client.setStatus(up ? "connected" : "disconnected");
      return client;
    },
    setUp(value) {
      up = value;
      if (!up) inFlight = [];
      for (const client of clients) client.setStatus(up ? "connected" : "disconnected");
    },
    setNetwork(value) {
      network = value;
    },
    deliver,
  };
  return hub;
}

class MemoryBus implements Bus {
  private current: BusStatus = "disconnected";
  private closed = false;
  private readonly subscriptions = new Set<MemorySubscription>();
  private readonly statusListeners = new Set<(status: BusStatus) => void>();
  private readonly refusalListeners = new Set<(refusal: PermissionViolation) => void>();
  private readonly permissions: BusPermissions | undefined;
  private readonly send: (envelope: Envelope) => void;
  private readonly deliver: () => void;
  private readonly disconnect: () => void;

  constructor(
    permissions: BusPermissions | undefined,
    send: (envelope: Envelope) => void,
    deliver: () => void,
    disconnect: () => void,
  ) {
    this.permissions = permissions;
    this.send = send;
    this.deliver = deliver;
    this.disconnect = disconnect;
  }

  publish(subject: string, payload: Uint8Array): void {
    if (this.current !== "connected" || this.closed || payload.length > MAX_PAYLOAD_BYTES) return;
    if (this.permissions !== undefined && !this.permissions.pub.some((pattern) => subjectMatches(pattern, subject))) {
      queueMicrotask(() => {
        for (const listener of this.refusalListeners) listener({ operation: "publish", subject });
      });
      return;
    }
    // Copy the payload, as a real network would, since the publisher may reuse its buffer.
    this.send({ subject, payload: payload.slice() });
  }

  subscribe(pattern: string, handler: BusHandler, options: SubscribeOptions = {}): Subscription {
    const subscription: MemorySubscription = { pattern, handler, options };
    this.subscriptions.add(subscription);
    if (!this.maySubscribe(pattern)) {
      queueMicrotask(() => options.onPermissionViolation?.({ operation: "subscribe", subject: pattern }));
    }
    return { unsubscribe: () => this.subscriptions.delete(subscription) };
  }

  status(): BusStatus {
    return this.current;
  }

  onStatus(listener: (status: BusStatus) => void): () => void {
    this.statusListeners.add(listener);
    return () => this.statusListeners.delete(listener);
  }

  onPermissionViolation(listener: (refusal: PermissionViolation) => void): () => void {
    this.refusalListeners.add(listener);
    return () => this.refusalListeners.delete(listener);
  }

  async flush(): Promise<void> {
    if (this.current !== "connected") throw new TriremeError("ServiceUnavailable", "the bus is disconnected");
    this.deliver();
    await Promise.resolve();
  }

  async close(): Promise<void> {
    if (this.closed) return;
    if (this.current === "connected") await this.flush();
    this.closed = true;
    this.subscriptions.clear();
    this.setStatus("disconnected");
    this.disconnect();
  }

  setStatus(status: BusStatus): void {
    if (status === this.current || (this.closed && status === "connected")) return;
    this.current = status;
    for (const listener of this.statusListeners) listener(status);
  }

  receive({ subject, payload }: Envelope): void {
    if (this.current !== "connected") return;
    // Iterate over a copy: handlers may subscribe or unsubscribe.
    for (const subscription of [...this.subscriptions]) {
      if (!this.subscriptions.has(subscription) || !subjectMatches(subscription.pattern, subject)) continue;
      if (this.maySubscribe(subscription.pattern)) subscription.handler(payload, subject);
    }
  }

  private maySubscribe(pattern: string): boolean {
    return this.permissions === undefined || this.permissions.sub.some((allowed) => patternCovers(allowed, pattern));
  }
}
