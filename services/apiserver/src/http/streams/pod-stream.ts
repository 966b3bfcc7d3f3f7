import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { TriremeError } from "@trireme/base";
import { statusOf } from "@trireme/api";
import { CHANNEL, PodChannels } from "../../egress/pod-channels.ts";
import { PORT_FORWARD, REMOTE_COMMAND, type StreamKind, type Tunnel } from "../../egress/pod-streams.ts";
import { type Exchange, STREAM_STALL_TIMEOUT_MS, write } from "../exchange.ts";
import { SpdyStatus, versionOf } from "./spdy-status.ts";
import { acceptSpdy, forwardStream } from "./tunnel.ts";
import { acceptWebSocket, offeredProtocols, wantsWebSocket } from "../web-socket.ts";

/** Port-forward with SPDY frames tunneled over a WebSocket. */
const SPDY_IN_WEBSOCKET = "SPDY/3.1+portforward.k8s.io";

/** A WebSocket protocol with the channel in the first byte of each message. */
interface ChannelProtocol {
  readonly name: string;
  /** Whether messages are text frames that consist of a channel digit followed by base64 data. */
  readonly isBase64?: boolean;
  /**
   * The protocol to request from the runtime. It determines the error format: plain text before v4, a Status from v4.
   */
  readonly command: string;
}

const TEXT_ERRORS = "v3.channel.k8s.io";

/** Supported channel protocols, in order of preference. */
const CHANNEL_PROTOCOLS: readonly ChannelProtocol[] = [
  { name: "v5.channel.k8s.io", command: REMOTE_COMMAND },
  { name: "v4.channel.k8s.io", command: REMOTE_COMMAND },
  { name: "v4.base64.channel.k8s.io", command: REMOTE_COMMAND, isBase64: true },
  { name: "channel.k8s.io", command: TEXT_ERRORS },
  { name: "base64.channel.k8s.io", command: TEXT_ERRORS, isBase64: true },
];

/** Close signal channel (since v5). The payload is the number of the channel that the client half-closes. */
const CLOSE = 255;

/**
 * Serves exec, attach or port-forward. `open` opens the stream, offering the given protocols to the runtime. If the
 * request is not an upgrade, `open` is called without protocols and must throw.
 */
export async function servePodStream(
  { request, upgrade, query }: Exchange,
  kind: StreamKind,
  open: (protocols?: readonly string[]) => Promise<Tunnel>,
): Promise<void> {
  const message = request as IncomingMessage;
  if (upgrade === undefined || !/^(?:websocket|SPDY\/3\.1)$/i.test(message.headers.upgrade ?? "")) {
    await open();
    return;
  }
  const isForward = kind === "portforward";
  if (!wantsWebSocket(message)) {
    const tunnel = await open(message.headersDistinct["x-stream-protocol-version"] ?? []);
    // kubectl detects a broken port-forward by its closed connection; exec and attach need a status.
    const status = isForward ? undefined : new SpdyStatus(versionOf(tunnel.opened));
    return forwardStream(acceptSpdy(upgrade, tunnel.opened), tunnel, status);
  }
  const offered = offeredProtocols(message.headers);
  if (isForward && offered.includes(SPDY_IN_WEBSOCKET)) {
    const tunnel = await open([PORT_FORWARD]);
    return forwardStream(acceptWebSocket(upgrade, message, SPDY_IN_WEBSOCKET), tunnel);
  }
  if (isForward && !query.has("ports")) throw new TriremeError("BadRequest", "ports: Required value");
  const protocol = channelProtocolOf(offered);
  const tunnel = await open([isForward ? PORT_FORWARD : protocol.command]);
  const client = acceptWebSocket(upgrade, message, offered.length === 0 ? undefined : protocol.name);
  return forwardChannels(client, tunnel, protocol);
}

/** Negotiates the channel protocol. Throws BadRequest if no offered protocol is supported. */
function channelProtocolOf(offered: readonly string[]): ChannelProtocol {
  const names = offered.length === 0 ? ["channel.k8s.io"] : offered;
  const protocol = CHANNEL_PROTOCOLS.find(({ name }) => names.includes(name));
  if (protocol !== undefined) return protocol;
  const supported = CHANNEL_PROTOCOLS.map(({ name }) => name).join(", ");
  throw new TriremeError("BadRequest", `unsupported protocol ${offered.join(", ")}; supported protocols: ${supported}`);
}

async function forwardChannels(client: Duplex, tunnel: Tunnel, protocol: ChannelProtocol): Promise<void> {
  const channels = new PodChannels(tunnel);
  const send = (channel: number, data: Buffer): Promise<void> =>
    write(client, encodeMessage(protocol, channel, data), STREAM_STALL_TIMEOUT_MS);
  forwardInput(client, channels, protocol).catch(() => channels.close());
  const { portForward } = tunnel.open;
  for (const [i, port] of (portForward?.ports ?? []).entries()) {
    const prefix = Buffer.from([port & 0xff, port >> 8]);
    await send(2 * i, prefix);
    await send(2 * i + 1, prefix);
  }
  try {
    for await (const { channel, data } of channels.output()) await send(channel, data);
  } catch (thrown) {
    // Omit the close frame, so that a port-forward client can detect the truncated output.
    if (client.destroyed || portForward !== undefined) return void client.destroy();
    const status = statusOf(thrown);
    const isText = protocol.command === TEXT_ERRORS;
    await send(CHANNEL.error, Buffer.from(isText ? (status.message ?? "") : JSON.stringify(status)));
  }
  client.end();
}

async function forwardInput(client: Duplex, channels: PodChannels, protocol: ChannelProtocol): Promise<void> {
  for await (const message of client as AsyncIterable<Buffer | string>) {
    const { channel, data } = decodeMessage(protocol, message);
    if (channel === CLOSE) channels.end(data[0] ?? 0);
    else await channels.write(channel, data);
  }
}

const DIGIT_0 = 0x30;

function encodeMessage({ isBase64 = false }: ChannelProtocol, channel: number, data: Buffer): Buffer | string {
  if (isBase64) return String.fromCharCode(DIGIT_0 + channel) + data.toString("base64");
  return Buffer.concat([Buffer.from([channel]), data]);
}

/** Accepts both text and binary frames, as Kubernetes does: the Python client sends text on binary protocols. */
function decodeMessage(
  { isBase64 = false }: ChannelProtocol,
  message: Buffer | string,
): { readonly channel: number; readonly data: Buffer } {
  const bytes = Buffer.from(message);
  const channel = bytes[0] ?? 0;
  const data = bytes.subarray(1);
  return isBase64 ? { channel: channel - DIGIT_0, data: Buffer.from(data.toString(), "base64") } : { channel, data };
}
