import type { Clock } from "./clock.ts";
import { PingTimeout } from "./ping-timeout.ts";

/** Silence after which the peer is pinged. */
const SILENCE_MS = 500;
const MIN_TIMEOUT_MS = 1000;
/** Leaves time to repeat a request elsewhere before its deadline, and before a leader's renew deadline. */
const MAX_TIMEOUT_MS = 2000;

export interface KeepaliveOptions {
  readonly clock: Clock;
  /** Resolves to whether the peer responded. Must not reject. */
  readonly ping: () => Promise<boolean>;
  readonly onTimeout: () => void;
}

/**
 * Detects a dead peer on one connection: pings it when a message gets no response. Replaces gRPC's keepalive, whose
 * timeout is fixed and also expires when this process is stalled.
 */
export class Keepalive {
  private readonly options: KeepaliveOptions;
  private readonly timeout: PingTimeout;
  private isWaiting = false;
  private receivedCount = 0;
  private receivedAt = -Infinity;
  private sentAt = -Infinity;
  private isStopped = false;

  constructor(options: KeepaliveOptions) {
    this.options = options;
    this.timeout = new PingTimeout(options.clock, MIN_TIMEOUT_MS, MAX_TIMEOUT_MS);
  }

  /** Records that a message from the peer is expected. */
  sent(): void {
    this.sentAt = this.options.clock.monotonic();
    if (!this.isWaiting) this.checkAfter(SILENCE_MS);
  }

  received(): void {
    this.receivedCount += 1;
    this.receivedAt = this.options.clock.monotonic();
  }

  stop(): void {
    this.isStopped = true;
  }

  private checkAfter(ms: number): void {
    this.isWaiting = true;
    this.options.clock.after(ms, () => void this.check());
  }

  private async check(): Promise<void> {
    const { clock, ping, onTimeout } = this.options;
    if (!this.isStopped && this.sentAt >= this.receivedAt) {
      const leftMs = this.receivedAt + SILENCE_MS - clock.monotonic();
      if (leftMs >= 1) return this.checkAfter(leftMs);
      const { receivedCount } = this;
      const isAlive = (await this.timeout.wait(ping())) || this.receivedCount > receivedCount;
      if (!isAlive && !this.isStopped) onTimeout();
    }
    this.isWaiting = false;
  }
}
