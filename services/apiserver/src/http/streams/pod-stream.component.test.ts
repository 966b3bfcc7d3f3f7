import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { type RequestOptions, request as httpsRequest } from "node:https";
import type { Socket } from "node:net";
import { join } from "node:path";
import { Server, ServerCredentials, type ServerDuplexStream, status } from "@grpc/grpc-js";
import {
  NodeServiceService,
  type TunnelOpen,
  type TunnelRequest,
  type TunnelResponse,
} from "@trireme/proto/trireme/node/v1/node";
import { LOGIN_CODES_PATH, SESSIONS_PATH } from "@trireme/contracts";
import { readKeyPair } from "@trireme/pki";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type ClientOptions, WebSocket } from "ws";
import { podNamed } from "../../../testing/fixture.ts";
import { AGENT_ADDRESS, type ServerFixture, startServer } from "../../../testing/server-fixture.ts";
import { CONNECTION_LOST } from "../../egress/pod-channels.ts";
import { SpdyClient } from "../../egress/spdy-client.ts";
import { responseHead } from "./tunnel.ts";

// Goal: a connection is either upgraded to a pod stream or rejected with a clear reason. Method: a fake agent that
// echoes its input or simulates a container runtime.

const NOTHING = Buffer.alloc(0);

let server: ServerFixture;
let agent: Server;
let opened: TunnelOpen | undefined;

const HEADERS = [
  { name: "Connection", value: "Upgrade" },
  { name: "Upgrade", value: "SPDY/3.1" },
  { name: "X-Stream-Protocol-Version", value: "v4.channel.k8s.io" },
  { name: "Set-Cookie", value: "not=forwarded" },
];
const EXIT = { status: "Failure", reason: "NonZeroExitCode" };

/**
 * Echoes the first stdin chunk to stdout, and sends an exit status once stdin closes. `streams` gives the positions of
 * the status, stdin and stdout streams in the order in which the client opens them.
 */
function copy(call: ServerDuplexStream<TunnelRequest, TunnelResponse>, streams: readonly number[]): void {
  const [status, input, output] = streams.map((number) => 2 * number - 1) as [number, number, number];
  const spdy = new SpdyClient();
  const send = (stream: number, text: Buffer | string, end = false): unknown =>
    call.write({ data: spdy.data(stream, Buffer.from(text), end) });
  call.on("data", ({ data }: TunnelRequest) => {
    for (const event of spdy.push(data)) {
      if (event.type === "data" && event.stream === input) send(output, event.data);
      if (event.type !== "end" || event.stream !== input) continue;
      send(output, "end", true);
      send(status, opened?.exec === undefined ? "" : JSON.stringify(EXIT), true);
    }
  });
}

/** Fake agent handler that accepts the tunnel, echoes its data, and closes it after the client's last message. */
function echo(call: ServerDuplexStream<TunnelRequest, TunnelResponse>): void {
  call.on("data", ({ open, data }: TunnelRequest) => {
    if (open === undefined) {
      if (call.write({ data })) return;
      call.pause();
      call.once("drain", () => call.resume());
      return;
    }
    opened = open;
    const refusal = open.exec?.command[0];
    if (refusal === "precondition") {
      call.emit("error", { code: status.FAILED_PRECONDITION, details: 'container "c" is not running' });
    } else if (refusal === "redirect") {
      const opened = { status: 302, headers: [{ name: "location", value: "https://elsewhere" }], message: "" };
      call.write({ opened, data: NOTHING });
      call.end();
    } else {
      call.write({ opened: { status: 101, headers: HEADERS, message: "" }, data: NOTHING });
      if (refusal === "lost") call.end();
      const streams = refusal === "copy" ? [1, 2, 3] : open.portForward?.ports.length === 1 ? [1, 2, 2] : undefined;
      if (streams === undefined) return;
      call.removeAllListeners("data");
      copy(call, streams);
    }
  });
  call.on("end", () => {
    call.write({ data: Buffer.from("bye") });
    call.end();
  });
}

beforeAll(async () => {
  server = await startServer();
  agent = new Server();
  agent.addService(NodeServiceService, { tunnel: echo, logs: () => undefined });
  const read = (file: string): Buffer => readFileSync(join(server.dir, file));
  const pairs = [{ cert_chain: read("node.crt"), private_key: read("node.key") }];
  const credentials = ServerCredentials.createSsl(read("ca.crt"), pairs, true);
  await new Promise<void>((resolve, reject) => {
    agent.bindAsync(`${AGENT_ADDRESS}:10251`, credentials, (error) => (error === null ? resolve() : reject(error)));
  });
  const addresses = [{ type: "InternalIP", address: AGENT_ADDRESS }];
  await plain("POST", "/api/v1/nodes", {
    apiVersion: "v1",
    kind: "Node",
    metadata: { name: "node1" },
    status: { addresses },
  });
  await plain("POST", "/api/v1/namespaces/default/pods", podNamed("bound", { nodeName: "node1" }));
  await plain("POST", "/api/v1/namespaces/default/pods", podNamed("free"));
});
afterAll(async () => {
  agent.forceShutdown();
  await server.stop();
});

function to(path: string, method: string, headers: RequestOptions["headers"], as = "admin"): RequestOptions {
  const ca = readFileSync(join(server.dir, "ca.crt"));
  return {
    host: "127.0.0.1",
    port: server.ports.rest,
    path,
    method,
    agent: false,
    ca,
    ...readKeyPair(server.dir, as),
    headers,
  };
}

async function textOf(response: IncomingMessage): Promise<string> {
  let text = "";
  for await (const chunk of response) text += String(chunk);
  return text;
}

async function plain(method: string, path: string, body?: unknown): Promise<string> {
  const request = httpsRequest(to(path, method, { "content-type": "application/json" }));
  request.end(body === undefined ? undefined : JSON.stringify(body));
  const [response] = (await once(request, "response")) as [IncomingMessage];
  return `${response.statusCode} ${await textOf(response)}`;
}

interface Answer {
  readonly response: IncomingMessage;
  readonly socket?: Socket;
}

function upgrade(path: string, { as = "admin", method = "POST", headers = {} } = {}): Promise<Answer> {
  const spdy = { connection: "Upgrade", upgrade: "SPDY/3.1", "x-stream-protocol-version": ["v5", "v4"], ...headers };
  const request = httpsRequest(to(`/api/v1/namespaces/default/pods/${path}`, method, spdy, as));
  return new Promise((resolve, reject) => {
    request.on("upgrade", (response: IncomingMessage, socket: Socket) => resolve({ response, socket }));
    request.on("response", (response: IncomingMessage) => resolve({ response }));
    request.on("error", reject);
    request.end();
  });
}

async function refusal(path: string, options = {}): Promise<string> {
  const { response } = await upgrade(path, options);
  const text = await textOf(response);
  return `${response.statusCode} ${(JSON.parse(text) as { message: string }).message}`;
}

describe("a stream into a pod", () => {
  it("forwards the request to the agent and the response to the client", async () => {
    const path = "bound/exec?command=sh&command=-c&command=a+b&stdin=true&stdout=True&stderr=true&tty=true";
    const protocols = "base64url.bearer.authorization.k8s.io.c2VjcmV0, v5.channel.k8s.io, v4.channel.k8s.io";
    const headers = { authorization: "secret", cookie: "x", "sec-websocket-protocol": protocols };
    const { response, socket } = await upgrade(path, { headers });
    expect(response.statusCode).toBe(101);
    expect(response.headers).toEqual({
      connection: "Upgrade",
      upgrade: "SPDY/3.1",
      "x-stream-protocol-version": "v4.channel.k8s.io",
    });
    expect(opened).toMatchObject({ pod: "bound", namespace: "default", method: "POST" });
    expect(opened?.exec).toEqual({
      container: "c",
      command: ["sh", "-c", "a b"],
      streams: { stdin: true, stdout: true, stderr: false, tty: true },
    });
    expect(opened?.headers).toEqual([
      { name: "upgrade", value: "SPDY/3.1" },
      { name: "x-stream-protocol-version", value: "v5" },
      { name: "x-stream-protocol-version", value: "v4" },
    ]);
    socket!.destroy();
  });

  it("forwards data in both directions, also after the client has ended its side", async () => {
    const { socket } = await upgrade("bound/portforward");
    const sent = Buffer.alloc(4 * 1024 * 1024, "0123456789abcdef");
    const got: Buffer[] = [];
    socket!.allowHalfOpen = true;
    socket!.on("data", (piece: Buffer) => got.push(piece));
    socket!.end(sent);
    await once(socket!, "end");
    expect(Buffer.concat(got).equals(Buffer.concat([sent, Buffer.from("bye")]))).toBe(true);
  });

  it("is rejected with the reason", async () => {
    const exec = "exec?command=x&stdout=1";
    expect(await refusal(`no/${exec}`)).toBe('404 pods "no" not found');
    expect(await refusal(`bound/${exec}&container=x`)).toContain(
      "400 container x is not valid for pod bound, choose one of: [c]",
    );
    expect(await refusal(`free/${exec}`)).toContain('400 pod "free" is not running');
    expect(await refusal("bound/exec?command=x")).toContain("400 you must specify at least 1 of");
    expect(await refusal("bound/exec?stdout=1")).toContain("400 command: Required value");
    expect(await refusal("bound/exec?command=precondition&stdout=1")).toBe('400 container "c" is not running');
    expect(await refusal("bound/portforward?ports=0")).toContain("400 ports: Invalid value");
    expect(await refusal(`bound/${exec}`, { as: "node" })).toContain('cannot create resource "pods/exec"');
    expect(await plain("POST", "/api/v1/namespaces/default/pods/bound/attach?stdout=1")).toContain(
      "Upgrade request required",
    );
  });

  it("does not follow redirects", async () => {
    const { response } = await upgrade("bound/exec?command=redirect&stdout=1");
    expect(response.statusCode).toBe(502);
    expect(response.headers["location"]).toBeUndefined();
    expect(await textOf(response)).not.toContain("elsewhere");
  });

  it("does not upgrade other requests", async () => {
    const { response, socket } = await upgrade("bound", { method: "GET" });
    expect({ code: response.statusCode, socket }).toEqual({ code: 200, socket: undefined });
  });
});

describe("a WebSocket into a pod", () => {
  const COPY = "bound/exec?command=copy&stdin=1&stdout=1";
  const connect = (path: string, protocol: string[]): WebSocket => {
    const { ca, cert, key } = to("/", "GET", {});
    const url = `wss://127.0.0.1:${server.ports.rest}/api/v1/namespaces/default/pods/${path}`;
    return new WebSocket(url, protocol, { ca, cert, key, servername: "" } as ClientOptions);
  };

  /** Sends messages and returns the negotiated subprotocol, all responses, and the server's close code. */
  async function exchange(path: string, protocol: string[], messages: readonly (Buffer | string)[]): Promise<string[]> {
    const socket = connect(path, protocol);
    const received: string[] = [];
    socket.on("message", (data: Buffer) => received.push(data.toString("latin1")));
    socket.on("open", () => messages.forEach((message) => socket.send(message)));
    const [code] = (await once(socket, "close")) as [number];
    return [socket.protocol, ...received, String(code)];
  }

  it("ends the input of a command by a message of v5, and reads its output and status", async () => {
    // The Python client sends text frames.
    const messages = ["\0hello", Buffer.from([255, 0])];
    const status = `\x03${JSON.stringify(EXIT)}`;
    const offered = ["v5.channel.k8s.io", "v4.channel.k8s.io"];
    expect(await exchange(COPY, offered, messages)).toEqual([offered[0], "\x01hello", "\x01end", status, "1000"]);
  });

  it("accepts a browser, which sends its session token as a protocol", async () => {
    const post = async (path: string, body?: unknown) =>
      JSON.parse((await plain("POST", path, body)).slice("200 ".length));
    const { token } = await post(SESSIONS_PATH, await post(LOGIN_CODES_PATH));
    const protocols = [
      "v5.channel.k8s.io",
      `base64url.bearer.authorization.k8s.io.${Buffer.from(token).toString("base64url")}`,
    ];
    const origin = `https://127.0.0.1:${server.ports.rest}`;
    const socket = new WebSocket(`${origin}/api/v1/namespaces/default/pods/${COPY}`, protocols, {
      ca: readFileSync(join(server.dir, "ca.crt")),
      origin,
    });
    await once(socket, "open");
    socket.send("\0hello");
    expect([socket.protocol, String((await once(socket, "message"))[0])]).toEqual([protocols[0], "\x01hello"]);
    socket.terminate();
  });

  it("encodes messages for protocols of text", async () => {
    const socket = connect(COPY, ["base64.channel.k8s.io"]);
    await once(socket, "open");
    socket.send("0aGVsbG8=");
    const [data, isBinary] = (await once(socket, "message")) as [Buffer, boolean];
    expect([String(data), isBinary]).toEqual(["1aGVsbG8=", false]);
    socket.terminate();
  });

  it("forwards a port, whose number precedes its data, and ends each direction separately", async () => {
    const messages = [Buffer.from("\0hello"), Buffer.from([255, 0])];
    const port = "\x39\x05";
    const response = await exchange("bound/portforward?ports=1337", ["v5.channel.k8s.io"], messages);
    expect(response).toEqual(["v5.channel.k8s.io", `\0${port}`, `\x01${port}`, "\0hello", "\0end", "1000"]);
  });

  it("reports a command whose connection is lost as failed", async () => {
    const [, status] = await exchange("bound/exec?command=lost&stdout=1", ["v4.channel.k8s.io"], []);
    expect(JSON.parse(status!.slice(1))).toMatchObject({ status: "Failure", message: CONNECTION_LOST });
  });

  const handshake = (protocol: string) => ({
    method: "GET",
    headers: {
      upgrade: "websocket",
      "sec-websocket-version": "13",
      "sec-websocket-key": "dGhlIHNhbXBsZSBub25jZQ==",
      "sec-websocket-protocol": protocol,
    },
  });

  it("ends the connection of a client that does not confirm its end", async () => {
    const { socket } = await upgrade("bound/exec?command=lost&stdout=1", handshake("v4.channel.k8s.io"));
    await once(socket!.resume(), "end", { signal: AbortSignal.timeout(20_000) });
    socket!.destroy();
  });

  it("carries the SPDY frames of kubectl port-forward", async () => {
    const protocol = "SPDY/3.1+portforward.k8s.io";
    const { response, socket } = await upgrade("bound/portforward", handshake(protocol));
    expect(response.headers["sec-websocket-protocol"]).toBe(protocol);
    // Send a 5-byte binary frame. Client frames must be masked, so use an all-zero mask.
    socket!.write(Buffer.from("\x82\x85\0\0\0\0hello", "latin1"));
    const [echoed] = (await once(socket!, "data")) as [Buffer];
    expect(echoed.toString("latin1")).toBe("\x82\x05hello");
    socket!.destroy();
  });

  it("is rejected for unsupported protocols and without ports", async () => {
    await expect(exchange(COPY, ["v9.channel.k8s.io"], [])).rejects.toThrow("400");
    await expect(exchange("bound/portforward", ["v4.channel.k8s.io"], [])).rejects.toThrow("400");
  });
});

it("removes headers with line breaks", () => {
  const headers = [{ name: "Upgrade", value: "x\r\nEvil: 1" }];
  expect(responseHead({ status: 101, headers, message: "" })).toBe("HTTP/1.1 101 Switching Protocols\r\n\r\n");
});
