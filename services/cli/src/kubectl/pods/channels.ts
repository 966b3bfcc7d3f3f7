import type { Writable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { PODS, type Pod } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { errorFromResponse, objectPath } from "@trireme/client";
import { WebSocket, createWebSocketStream } from "ws";
import type { Access } from "../../shared/access/access.ts";

/** Only version 5 can signal the end of input. Kubernetes serves port-forward with version 4. */
const PROTOCOLS = ["v5.channel.k8s.io", "v4.channel.k8s.io"];
const CLOSE = 255;
const NORMAL_CLOSURE = 1000;
const HANDSHAKE_TIMEOUT_MS = 30_000;
const TCP_KEEPALIVE_MS = 5000;

/** A WebSocket into a pod. The first byte of each message is the number of a channel. */
export interface Channels {
  /** Throws ServiceUnavailable if the connection breaks. */
  read(): AsyncIterable<{ readonly channel: number; readonly data: Buffer }>;
  /** Resolves to false if the connection is closed. `read` reports the reason. */
  send(channel: number, data: Uint8Array): Promise<boolean>;
  /** Sends all input on channel 0 in the background, then closes that channel. Input errors are thrown by `read`. */
  sendInput(input: AsyncIterable<Uint8Array>): void;
  close(): void;
}

export async function openChannels(
  client: Access["client"],
  { metadata }: Pod,
  subresource: "exec" | "attach" | "portforward",
  query: URLSearchParams,
): Promise<Channels> {
  const url = `wss://${client.currentServer}${objectPath(PODS, metadata.namespace, metadata.name, subresource)}?${query}`;
  // The cast is needed because ws declares a different signature for checkServerIdentity than Node.
  const options = {
    ...(client.upgradeOptions() as object),
    handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
    perMessageDeflate: false,
    // RFC 6455 requires a random mask, to protect proxies that parse clear text (10.3). Within TLS it only costs time.
    generateMask: (mask: Buffer) => void mask.fill(0),
  };
  const socket = new WebSocket(url, PROTOCOLS, options);
  const messages = createWebSocketStream(socket, { readableObjectMode: true });
  let closeCode: number | undefined;
  socket.once("close", (code) => (closeCode = code));
  socket.once("upgrade", (response) => response.socket.setKeepAlive(true, TCP_KEEPALIVE_MS));
  await new Promise((resolve, reject) => {
    messages.on("error", reject);
    socket.once("open", resolve).once("unexpected-response", (_, response) => {
      void buffer(response)
        .then((body) => reject(errorFromResponse(response.statusCode ?? 0, body)), reject)
        .finally(() => socket.terminate());
    });
  });
  const send: Channels["send"] = (channel, data) =>
    new Promise((resolve) => socket.send(Buffer.concat([Buffer.of(channel), data]), (error) => resolve(!error)));
  const sendAll = async (input: AsyncIterable<Uint8Array>): Promise<void> => {
    for await (const data of input) if (!(await send(0, data))) return;
    if (socket.protocol === PROTOCOLS[0]) await send(CLOSE, Buffer.of(0));
    else if (subresource === "portforward") socket.close(NORMAL_CLOSURE);
  };
  return {
    async *read() {
      for await (const message of messages as AsyncIterable<Buffer>) {
        if (message.length > 1) yield { channel: message[0]!, data: message.subarray(1) };
      }
      if (closeCode !== NORMAL_CLOSURE) throw connectionLost();
    },
    send,
    sendInput: (input) => void sendAll(input).catch((error: Error) => messages.destroy(error)),
    close: () => void messages.destroy(),
  };
}

export function connectionLost(): TriremeError {
  return new TriremeError("ServiceUnavailable", "the connection to the pod was lost");
}

/** Resolves once the data is written, so that a slow reader slows down the pod. */
export function write(stream: Writable, data: Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => stream.write(data, (error) => (error ? reject(error) : resolve())));
}
