import type { Bus } from "@trireme/bus";
import { heartbeatCodec, heartbeatSubject } from "@trireme/bus";
import { type Clock, isSamePeriod, untilNextPeriod } from "@trireme/base";

/** A node is NotReady after five missed heartbeats. */
const HEARTBEAT_MS = 1000;
/** The only node of a cluster has the grace period of its Lease. Heartbeats keep it Ready while the store is slow. */
const STANDALONE_HEARTBEAT_MS = 10_000;

/** Publishes node heartbeats on the bus. While the bus is disconnected, Lease renewals serve as heartbeats. */
export class Heartbeat {
  private readonly bus: Bus;
  private readonly node: string;
  private readonly clock: Clock;
  private readonly startedAtMs: number;
  private readonly isStandalone: () => boolean;
  private sentAt = -Infinity;
  private sequence = 0;
  private cancel = (): void => undefined;

  constructor(bus: Bus, node: string, clock: Clock, isStandalone = () => false) {
    this.bus = bus;
    this.node = node;
    this.clock = clock;
    this.isStandalone = isStandalone;
    this.startedAtMs = clock.now();
  }

  start(): void {
    const { clock, node, startedAtMs } = this;
    this.cancel = clock.after(untilNextPeriod(clock, HEARTBEAT_MS), () => this.start());
    if (this.isStandalone() && isSamePeriod(clock.monotonic(), this.sentAt, STANDALONE_HEARTBEAT_MS)) return;
    this.sentAt = clock.monotonic();
    this.sequence += 1;
    const message = { v: 1, node, sequence: this.sequence, startedAtMs } as const;
    this.bus.publish(heartbeatSubject(node), heartbeatCodec.encode(message));
  }

  stop(): void {
    this.cancel();
  }
}
