import { TriremeError, tryParseJson } from "@trireme/base";
import type { TunnelResponse, TunnelStreams } from "@trireme/proto/trireme/node/v1/node";
import type { Tunnel } from "./pod-streams.ts";
import { SpdyClient } from "./spdy-client.ts";

/**
 * Channel numbers for exec and attach in Kubernetes' WebSocket protocols. In port-forward, the port at index `i` uses
 * channel `2i` for data and `2i + 1` for errors.
 */
export const CHANNEL = { stdin: 0, stdout: 1, stderr: 2, error: 3, resize: 4 } as const;

export interface ChannelData {
  readonly channel: number;
  readonly data: Buffer;
}

const NOTHING = Buffer.alloc(0);

/** Maximum size of one write, well below the agent's 4 MiB message limit. */
const MAX_WRITE_BYTES = 1024 * 1024;

/** Error message for a stream that is cut off prematurely. */
export const CONNECTION_LOST =
  "the connection to the container was lost: the node agent or the container runtime has stopped";

/** How long to wait for the runtime to report a port-forward error after the data stream has ended. */
const ERROR_TIMEOUT_MS = 1000;

/** Exposes an exec, attach or port-forward SPDY session as numbered channels, for gRPC and WebSocket clients. */
export class PodChannels {
  private readonly call: Tunnel["call"];
  private readonly isCommand: boolean;
  private readonly spdy = new SpdyClient();
  /** Maps channel numbers to SPDY stream IDs. */
  private readonly streams = new Map<number, number>();

  constructor({ call, open: { exec, attach, portForward } }: Tunnel) {
    this.call = call;
    const command = (exec ?? attach)?.streams;
    this.isCommand = command !== undefined;
    if (command !== undefined) this.openCommand(command);
    for (const [i, port] of (portForward?.ports ?? []).entries()) {
      const headers = { port: String(port), requestid: String(i) };
      this.open(2 * i + 1, { streamtype: "error", ...headers });
      this.end(2 * i + 1);
      this.open(2 * i, { streamtype: "data", ...headers });
    }
  }

  /** Sends data on a channel. Resolves when the runtime can receive more. Data for unknown channels is discarded. */
  async write(channel: number, data: Buffer): Promise<void> {
    const stream = this.streams.get(channel);
    if (stream === undefined) return;
    for (let at = 0; at < data.length; at += MAX_WRITE_BYTES) {
      const bytes = this.spdy.data(stream, data.subarray(at, at + MAX_WRITE_BYTES));
      if (!this.call.write({ data: bytes })) await this.drained();
    }
  }

  /** Half-closes a channel for writing. */
  end(channel: number): void {
    const stream = this.streams.get(channel);
    if (stream !== undefined) this.call.write({ data: this.spdy.data(stream, NOTHING, true) });
  }

  /**
   * Returns the data of all channels in order. A command's output ends with the runtime's Status on the error channel.
   * Throws ServiceUnavailable if the connection breaks before the end.
   */
  output(): AsyncIterable<ChannelData> {
    return this.isCommand ? this.commandOutput() : this.forwardedOutput();
  }

  close(): void {
    this.call.cancel();
  }

  private openCommand({ stdin, stdout, stderr, tty }: TunnelStreams): void {
    // Runtimes expect the error stream first.
    const wanted = { error: true, stdin, stdout, stderr, resize: tty };
    for (const [name, isWanted] of Object.entries(wanted)) {
      if (isWanted) this.open(CHANNEL[name as keyof typeof wanted], { streamtype: name });
    }
  }

  private open(channel: number, headers: Readonly<Record<string, string>>): void {
    const { stream, bytes } = this.spdy.open(headers);
    this.streams.set(channel, stream);
    this.call.write({ data: bytes });
  }

  private drained(): Promise<void> {
    return new Promise((resolve) => {
      const done = (): void => {
        this.call.off("drain", done).off("close", done);
        resolve();
      };
      this.call.on("drain", done).on("close", done);
    });
  }

  private async *commandOutput(): AsyncGenerator<ChannelData, void, undefined> {
    let status = "";
    for await (const { channel, data } of this.read()) {
      if (channel !== CHANNEL.error) {
        if (data !== undefined) yield { channel, data };
        continue;
      }
      status += data?.toString() ?? "";
      // The runtime sends the Status after all output.
      // The Status is complete once it parses.
      if (data !== undefined && tryParseJson(status) === undefined) continue;
      yield { channel, data: Buffer.from(status) };
      return;
    }
    throw connectionLost();
  }

  /** Yields port-forward output until all channels have ended. An error may arrive after the data channel has ended. */
  private async *forwardedOutput(): AsyncGenerator<ChannelData, void, undefined> {
    const open = new Set(this.streams.keys());
    const hasData = (): boolean => [...open].some((channel) => channel % 2 === 0);
    let timer: NodeJS.Timeout | undefined;
    try {
      for await (const { channel, data } of this.read()) {
        if (data !== undefined) yield { channel, data };
        else if (open.delete(channel) && !hasData()) timer ??= setTimeout(() => this.close(), ERROR_TIMEOUT_MS);
        if (open.size === 0) return;
      }
    } catch (thrown) {
      if (hasData()) throw thrown;
    } finally {
      clearTimeout(timer);
    }
    if (hasData()) throw connectionLost();
  }

  /** Yields data from all streams until the connection ends. An undefined `data` marks the end of a stream. */
  private async *read(): AsyncGenerator<{ channel: number; data: Buffer | undefined }, void, undefined> {
    const channels = new Map([...this.streams].map(([channel, stream]) => [stream, channel]));
    try {
      for await (const { data } of this.call as AsyncIterable<TunnelResponse>) {
        for (const event of this.spdy.push(data)) {
          const channel = event.type === "reply" ? undefined : channels.get(event.stream);
          if (event.type === "reply") this.call.write({ data: event.bytes });
          else if (channel !== undefined) yield { channel, data: event.type === "data" ? event.data : undefined };
        }
      }
    } catch (cause) {
      throw connectionLost(cause);
    }
  }
}

function connectionLost(cause?: unknown): TriremeError {
  return new TriremeError("ServiceUnavailable", CONNECTION_LOST, { cause });
}
