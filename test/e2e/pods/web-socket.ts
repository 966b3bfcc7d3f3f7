import { randomBytes } from "node:crypto";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import type { Socket } from "node:net";
import { adminCredentials } from "../cluster.ts";

/** The result of a WebSocket connection. */
export interface WebSocketResult {
  /** HTTP status: 101 if the upgrade succeeded. */
  readonly status: number;
  /** The binary messages. */
  readonly messages: readonly Buffer[];
}

/** Opens a WebSocket to the API with the given subprotocol, and reads until it closes. */
export async function webSocket(path: string, protocol: string): Promise<WebSocketResult> {
  const { server, ...credentials } = await adminCredentials();
  const headers = {
    connection: "Upgrade",
    upgrade: "websocket",
    "sec-websocket-version": "13",
    "sec-websocket-key": randomBytes(16).toString("base64"),
    "sec-websocket-protocol": protocol,
  };
  return new Promise((resolve, reject) => {
    const clientRequest = request(new URL(path, server), { headers, agent: false, ...credentials });
    clientRequest.on("error", reject);
    clientRequest.on("response", (response: IncomingMessage) => {
      response.resume();
      resolve({ status: response.statusCode ?? 0, messages: [] });
    });
    clientRequest.on("upgrade", (response: IncomingMessage, socket: Socket, head: Buffer) => {
      const pieces = [head];
      socket.on("data", (piece: Buffer) => pieces.push(piece));
      socket.on("error", reject);
      socket.on("close", () => {
        resolve({ status: response.statusCode ?? 0, messages: messagesOf(Buffer.concat(pieces)) });
      });
    });
    clientRequest.end();
  });
}

const BINARY = 2;

/** Returns the data received on one remote command channel. The first byte of each message is the channel number. */
export function channelOf({ messages }: WebSocketResult, channel: number): string {
  return messages.flatMap((message) => (message[0] === channel ? [message.toString("utf8", 1)] : [])).join("");
}

function messagesOf(bytes: Buffer): Buffer[] {
  const out: Buffer[] = [];
  for (let at = 0; at + 2 <= bytes.length;) {
    const short = bytes[at + 1]! & 0x7f;
    const begin = at + (short === 126 ? 4 : short === 127 ? 10 : 2);
    const length =
      short === 126 ? bytes.readUInt16BE(at + 2) : short === 127 ? Number(bytes.readBigUInt64BE(at + 2)) : short;
    if ((bytes[at]! & 0x0f) === BINARY && length > 0) out.push(bytes.subarray(begin, begin + length));
    at = begin + length;
  }
  return out;
}
