import {
  type HealthReport,
  type NotificationChannel,
  type NotificationChannelStatus,
  type Secret,
  formatTime,
} from "@trireme/api";
import { type Clock, backoffDelay, errorFrom, isRecord } from "@trireme/base";
import { CHANNEL_URL_KEY, type Destination, describeDestination, parseDestination } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import { type Message, NO_MEMORY, type Sent, decide } from "./decide.ts";
import type { Deliver, DeliverOptions } from "./deliver.ts";
import { letterOf } from "./letter.ts";
import { RateLimit } from "./rate-limit.ts";

const RETRY_BACKOFF = { baseMs: 5000, maxMs: 300_000 };
const HEARTBEAT_MS = 60_000;

export interface NotifierParts {
  readonly cluster: string;
  readonly deliver: Deliver;
  readonly clock: Clock;
  readonly log: Logger;
}

export interface ChannelState {
  readonly channel: NotificationChannel;
  readonly secret: Secret | undefined;
  /** The reports that the channel may see. */
  readonly reports: readonly HealthReport[];
}

/** Sends the messages of one channel. `status` has the results, and the caller stores it. */
export class Notifier {
  status: NotificationChannelStatus;
  private readonly parts: NotifierParts;
  private readonly limit = new RateLimit();
  private memory = NO_MEMORY;
  private url: string | undefined;
  private failures = 0;
  /** The end of the backoff, or the time of the next heartbeat. */
  private nextAt = 0;

  constructor(parts: NotifierParts, status: NotificationChannelStatus = {}) {
    this.parts = parts;
    this.status = status;
  }

  /** Sends the test message that `spec.testID` requests. */
  async test(state: ChannelState, options: DeliverOptions): Promise<void> {
    const { testID = "" } = state.channel.spec;
    const destination = this.destinationOf(state);
    if (destination !== undefined) await this.send(destination, { type: "test", id: testID }, state, options);
    this.status = { ...this.status, testID };
  }

  /** Sends at most one message. Returns the time of the next step if nothing changes, or Infinity. */
  async step(state: ChannelState, options: DeliverOptions): Promise<number> {
    const destination = this.destinationOf(state);
    if (destination === undefined) return Infinity;
    const now = this.parts.clock.now();
    if (destination.kind === "heartbeat") {
      if (now < this.nextAt) return this.nextAt;
      const before = this.status;
      await this.send(destination, { type: "test", id: "" }, state, options);
      // The time of each ping is not worth a write.
      if (before.error === this.status.error) this.status = before;
      return (this.nextAt = Math.min(now + HEARTBEAT_MS, this.nextAt || Infinity));
    }
    const mutedUntil = Date.parse(state.channel.spec.mutedUntil ?? "") || 0;
    const notBefore = Math.max(mutedUntil, this.nextAt, this.limit.nextAt);
    const { reports } = state;
    const { sent, memory, next, wakeAt } = decide({ reports, sent: this.sent, memory: this.memory, notBefore, now });
    this.memory = memory;
    this.record(sent);
    if (next === undefined) return wakeAt;
    if (await this.send(destination, next.message, state, options)) {
      this.limit.take(now);
      this.record(next.sent);
    }
    return now;
  }

  get sent(): readonly Sent[] {
    const problems = this.status.sent?.["problems"];
    return Array.isArray(problems) ? problems.filter(isSent) : [];
  }

  private record(problems: readonly Sent[]): void {
    const { sent: _, ...status } = this.status;
    this.status = problems.length === 0 ? status : { ...status, sent: { problems } };
  }

  private destinationOf({ channel, secret }: ChannelState): Destination | undefined {
    const url = secret?.data?.[CHANNEL_URL_KEY];
    if (url !== this.url) {
      this.url = url;
      this.failures = 0;
      this.nextAt = 0;
    }
    try {
      if (url === undefined) throw new Error(`there is no Secret ${channel.spec.secretName} with a URL`);
      const destination = parseDestination(Buffer.from(url, "base64").toString());
      const description = describeDestination(destination);
      // Clear the error when the destination changes, since it was about the previous destination.
      if (description !== this.status.destination) this.status = { ...this.withError(), destination: description };
      if (destination.kind !== this.status.type) this.status = { ...this.status, type: destination.kind };
      return destination;
    } catch (thrown) {
      const { destination: _, type: __, ...status } = this.withError(errorFrom(thrown).message);
      this.status = status;
      return undefined;
    }
  }

  private async send(to: Destination, message: Message, { channel }: ChannelState, options: DeliverOptions) {
    const { cluster, clock, deliver, log } = this.parts;
    const { name, namespace = "" } = channel.metadata;
    const error = await deliver(to, letterOf(message, { cluster, namespace, name }, clock.now()), options);
    if (error === undefined) {
      this.failures = 0;
      this.nextAt = 0;
      this.status = { ...this.withError(), lastSentTime: formatTime(clock.now()) };
      return true;
    }
    options.signal.throwIfAborted();
    if (error !== this.status.error) log.warn("failed to deliver notification", { namespace, name, reason: error });
    this.nextAt = clock.now() + backoffDelay(RETRY_BACKOFF, this.failures++);
    this.status = this.withError(error);
    return false;
  }

  private withError(error?: string): NotificationChannelStatus {
    const { error: _, ...status } = this.status;
    return error === undefined ? status : { ...status, error };
  }
}

/** The API does not validate `status.sent`. */
function isSent(value: unknown): value is Sent {
  const texts = ["namespace", "id", "since", "summary", "group"];
  return isRecord(value) && texts.every((key) => typeof value[key] === "string");
}
