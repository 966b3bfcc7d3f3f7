import type { Bus } from "@trireme/bus";
import { heartbeatCodec, heartbeatSubject } from "@trireme/bus";
import { type Clock, untilNextPeriod } from "@trireme/base";

/** A node is NotReady after five missed heartbeats. */
const HEARTBEAT_MS = 1000;

/** Publishes node heartbeats on the bus. While the bus is disconnected, Lease renewals serve as heartbeats. */
export class Heartbeat {
  private readonly bus: Bus;
  private readonly node: string;
  private readonly clock: Clock;
  private readonly startedAtMs: number;
  private sequence = 0;
  private cancel = (): void => undefined;

  constructor(bus: Bus, node: string, clock: Clock) {
    this.bus = bus;
    this.node = node;
    this.clock = clock;
    this.startedAtMs = clock.now();
  }

  start(): void {
    const { node, startedAtMs } = this;
    this.sequence += 1;
    const message = { v: 1, node, sequence: this.sequence, startedAtMs } as const;
    this.bus.publish(heartbeatSubject(node), heartbeatCodec.encode(message));
    this.cancel = this.clock.after(untilNextPeriod(this.clock, HEARTBEAT_MS), () => this.start());
  }

  stop(): void {
    this.cancel();
  }
}
