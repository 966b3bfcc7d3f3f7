import type { ClientDuplexStream } from "@grpc/grpc-js";
import { type Clock, Keepalive, afterIterations, backoffDelay, errorFrom } from "@trireme/base";
import type { MemberInfo } from "@trireme/mvcc";
import { GRPC_TO_ADDRESS } from "@trireme/pki";
import {
  type ConnectRequest,
  type ConnectResponse,
  type Hello,
  PeerServiceClient,
} from "@trireme/proto/trireme/raft/v1/raft";
import type { Message } from "@trireme/raft";
import type { Logger } from "@trireme/telemetry";
import { serverError } from "../errors.ts";
import type { PeerMetrics } from "../metrics.ts";
import { type TlsFiles, channelCredentials } from "../tls.ts";
import { hex, peerAddressOf, splitHostPort } from "./cluster.ts";
import { bytesOf, toWire } from "./codec.ts";
import { type PeerRequest, type PeerResponse, sendPeerRequest } from "./requests.ts";

// Backoff between connection attempts. Kept short, to reconnect quickly after a peer restarts.
const RECONNECT_BACKOFF = { baseMs: 50, maxMs: 500 };

/**
 * Timeout of a connection attempt, since a packet filter could make it hang for minutes. It doubles with each attempt,
 * so that a heavily loaded machine can be reached eventually.
 */
const MIN_CONNECT_TIMEOUT_MS = 1000;
const MAX_CONNECT_TIMEOUT_MS = 4000;

/** Interval and timeout of gRPC's keepalive, for idle links and snapshots. {@link Keepalive} covers links in use. */
const KEEPALIVE_MS = 4000;
const KEEPALIVE_TIMEOUT_MS = 10_000;

/**
 * Maximum number of messages queued while the stream is blocked. On overflow the queue is dropped, and Raft probes the
 * follower. Normally Raft's own limit (32 MiB in flight) applies first.
 */
const MAX_QUEUED_MESSAGES = 4096;

/** Interval between round-trip measurements. */
const PING_EVERY_MS = 30_000;
const PING_TIMEOUT_MS = 30_000;

/** Channel options for connections between members. */
const PEER_CHANNEL_OPTIONS = {
  ...GRPC_TO_ADDRESS,
  "grpc.keepalive_time_ms": KEEPALIVE_MS,
  "grpc.keepalive_timeout_ms": KEEPALIVE_TIMEOUT_MS,
  "grpc.keepalive_permit_without_calls": 1,
  // Give each link its own connection. With the shared pool, a reconnect could reuse the broken one.
  "grpc.use_local_subchannel_pool": 1,
  "grpc.max_send_message_length": -1,
  "grpc.max_receive_message_length": -1,
  "grpc.enable_channelz": 0,
  "grpc.enable_retries": 0,
  "grpc.enable_http_proxy": 0,
} as const;

export interface LinkOptions {
  readonly member: MemberInfo;
  readonly hello: Hello;
  readonly tls: TlsFiles;
  readonly log: Logger;
  readonly clock: Clock;
  readonly metrics: PeerMetrics;
  /** Called when previously sent messages may have been lost. */
  readonly onBroken: () => void;
  /** Called when the peer's address refuses connections, so its process is down. */
  readonly onDown: () => void;
  /** Called when the peer reports that this member was removed from the cluster. */
  readonly onRemoved: () => void;
  /** Called when the peer reports that another member has taken the place of this one. */
  readonly onReplaced: () => void;
  /** Called with the peer's response to each new connection, before a message is sent on it. */
  readonly onConnected: (response: ConnectResponse) => void;
}

/** Substring of the grpc-js error message for a refused connection. */
const REFUSED_TEXT = "ECONNREFUSED";

/** etcd's error for removed members, which stop when they receive it. */
export const REMOVED_TEXT = "the member has been permanently removed from the cluster";

/** The error for a removed member whose server has a new member: it runs from an old copy of its files. */
export const REPLACED_TEXT = "the member has been replaced";

/**
 * Returns a client that verifies the certificate against the member's name. Before a member has started its name is
 * empty, and the certificate must be valid for the address.
 */
export function peerClient(address: string, name: string, tls: TlsFiles): PeerServiceClient {
  const [host] = splitHostPort(address);
  return new PeerServiceClient(address, channelCredentials(tls, name || host), PEER_CHANNEL_OPTIONS);
}

/** The outgoing connection to one peer. Reconnects until it is closed. */
export class PeerLink {
  /** True until the first connection attempt has succeeded or failed. */
  isFirstAttempt = true;
  private readonly options: LinkOptions;
  private client: PeerServiceClient | undefined;
  private stream: ClientDuplexStream<ConnectRequest, ConnectResponse> | undefined;
  private ready = false;
  private blocked = false;
  private queue: Message[] = [];
  private reconnects = 0;
  private connectTimeoutMs = MIN_CONNECT_TIMEOUT_MS;
  private cancelTimer: (() => void) | undefined;
  private keepalive: Keepalive | undefined;
  private closed = false;
  private readySince = 0;
  private pinger: NodeJS.Timeout | undefined;
  private readonly label: string;
  private readonly sentBytes: { inc(by: number): void };
  private member: MemberInfo;

  constructor(options: LinkOptions) {
    this.options = options;
    this.member = options.member;
    this.label = hex(options.member.id);
    this.sentBytes = options.metrics.sentBytes.series({ To: this.label });
    this.connect();
  }

  /** Milliseconds since the connection was established, or undefined if disconnected. */
  get connectedMs(): number | undefined {
    return this.ready ? this.options.clock.monotonic() - this.readySince : undefined;
  }

  /** Queues a message until {@link flush}. Without a connection the message is dropped, which Raft tolerates. */
  send(message: Message): void {
    if (!this.ready) return;
    if (this.queue.length >= MAX_QUEUED_MESSAGES) {
      this.queue = [];
      this.options.onBroken();
    }
    this.queue.push(message);
  }

  /** Sends the queued messages as one batch unless the stream is blocked. */
  flush(): void {
    if (!this.ready || this.blocked || this.queue.length === 0 || this.stream === undefined) return;
    const messages = this.queue.map(toWire);
    this.queue = [];
    this.sentBytes.inc(bytesOf(messages));
    this.blocked = !this.stream.write({ messages });
    this.keepalive?.sent();
  }

  /** Records that a message from the peer has arrived. */
  received(): void {
    this.keepalive?.received();
  }

  /** Connects now if the link is waiting for its next attempt. For use when the peer is known to be up. */
  skipBackoff(): void {
    if (this.closed || this.stream !== undefined) return;
    this.cancelTimer?.();
    this.connect();
  }

  close(): void {
    this.closed = true;
    this.cancelTimer?.();
    this.disconnect();
  }

  /** Updates the peer's attributes. Future connections verify its certificate against the new name. */
  update(member: MemberInfo): void {
    this.member = member;
  }

  /** Sends a unary request to the peer. Rejects when it is not connected or does not respond in time. */
  request(request: PeerRequest, timeoutMs: number): Promise<PeerResponse> {
    const { client } = this;
    if (client === undefined || !this.ready) return Promise.reject(serverError("noLeader"));
    return sendPeerRequest(client, { hello: this.options.hello, question: request }, timeoutMs);
  }

  private connect(): void {
    const { tls, hello, log, clock } = this.options;
    const { member } = this;
    const client = peerClient(peerAddressOf(member), member.name, tls);
    const stream = client.connect();
    this.client = client;
    this.stream = stream;
    this.cancelTimer = afterIterations(clock, this.connectTimeoutMs, () => {
      this.connectTimeoutMs = Math.min(MAX_CONNECT_TIMEOUT_MS, this.connectTimeoutMs * 2);
      this.fail(stream, "connection attempt timed out");
    });
    stream.on("data", (response: ConnectResponse) => {
      if (this.ready) return;
      if (response.memberId !== member.id) return this.fail(stream, "another member has this address");
      this.options.onConnected(response);
      this.isFirstAttempt = false;
      this.cancelTimer?.();
      this.ready = true;
      this.readySince = this.options.clock.monotonic();
      this.blocked = false;
      this.keepalive = new Keepalive({
        clock,
        ping: () => this.ping(),
        onTimeout: () => this.fail(stream, "ping timed out"),
      });
      this.pinger = setInterval(() => void this.ping(), PING_EVERY_MS);
      void this.ping();
      this.reconnects = 0;
      this.connectTimeoutMs = MIN_CONNECT_TIMEOUT_MS;
      log.info("peer connected", { peer: this.name });
    });
    stream.on("drain", () => {
      this.blocked = false;
      this.flush();
    });
    stream.on("error", (error) => this.fail(stream, errorFrom(error).message));
    stream.on("end", () => this.fail(stream, "closed by peer"));
    stream.write({ hello, messages: [] });
  }

  private fail(stream: ClientDuplexStream<ConnectRequest, ConnectResponse>, reason: string): void {
    if (this.closed || stream !== this.stream) return;
    const { log, metrics, onBroken, onDown, onRemoved, onReplaced } = this.options;
    if (this.ready) log.warn("lost connection to peer", { peer: this.name, reason });
    else log.debug("failed to connect to peer", { peer: this.name, reason });
    if (this.ready) metrics.sendFailures.inc({ To: this.label });
    this.isFirstAttempt = false;
    this.disconnect();
    onBroken();
    if (reason.includes(REFUSED_TEXT)) onDown();
    if (reason.includes(REMOVED_TEXT)) onRemoved();
    if (reason.includes(REPLACED_TEXT)) onReplaced();
    this.cancelTimer = this.options.clock.after(backoffDelay(RECONNECT_BACKOFF, this.reconnects++), () =>
      this.connect(),
    );
  }

  private get name(): string {
    const { member } = this;
    return member.name === "" ? peerAddressOf(member) : member.name;
  }

  /** Returns whether the peer responded. */
  private async ping(): Promise<boolean> {
    const { clock, metrics } = this.options;
    const started = clock.monotonic();
    try {
      await this.request({ $case: "ping", value: {} }, PING_TIMEOUT_MS);
      metrics.roundTrip.observe((clock.monotonic() - started) / 1000, { To: this.label });
      return true;
    } catch {
      return false;
    }
  }

  private disconnect(): void {
    this.cancelTimer?.();
    clearInterval(this.pinger);
    this.keepalive?.stop();
    const { stream, client } = this;
    this.stream = undefined;
    this.client = undefined;
    this.ready = false;
    this.queue = [];
    // A cancelled stream still emits an error.
    stream?.on("error", () => undefined);
    stream?.cancel();
    client?.close();
  }
}
