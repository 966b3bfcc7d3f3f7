import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request as httpsRequest } from "node:https";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { Server, ServerCredentials, type ServerWritableStream, status } from "@grpc/grpc-js";
import { type LogsRequest, type LogsResponse, NodeServiceService } from "@trireme/proto/trireme/node/v1/node";
import { LogsRequest as ApiLogsRequest } from "@trireme/proto/trireme/api/v1/manifest";
import { readKeyPair } from "@trireme/pki";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { WebSocket } from "ws";
import { podNamed } from "../../testing/fixture.ts";
import { GrpcFixture } from "../../testing/grpc-fixture.ts";
import { AGENT_ADDRESS, type ServerFixture, startServer } from "../../testing/server-fixture.ts";

let server: ServerFixture;
let agent: Server;
let requests: LogsRequest[] = [];
let agentPort = 0;
let nextHandshakeDelayMs = 0;
/** Accepts each connection at once, as the kernel of a busy node does, and passes it to the agent after the delay. */
const kernel = createServer((socket) => {
  socket.on("error", () => undefined);
  setTimeout(() => pipeline(socket, connect(agentPort, "127.0.0.1"), socket, () => undefined), nextHandshakeDelayMs);
  nextHandshakeDelayMs = 0;
});

beforeAll(async () => {
  server = await startServer();
  agent = new Server();
  agent.addService(NodeServiceService, {
    logs: (call: ServerWritableStream<LogsRequest, LogsResponse>) => {
      const { request } = call;
      requests.push(request);
      if (request.previous) {
        call.emit("error", { code: status.NOT_FOUND, details: `previous terminated container "c" not found` });
        return;
      }
      if (request.limitBytes === 3_000_000n) {
        call.write({ data: Buffer.concat([Buffer.alloc(2_000_000, 0xff), Buffer.from("ä").subarray(0, 1)]) });
        call.write({ data: Buffer.from("ä").subarray(1) });
        call.end();
        return;
      }
      call.write({ data: Buffer.from("one\n") });
      if (!request.follow) call.end();
      else setTimeout(() => call.write({ data: Buffer.from("two\n") }), 50);
    },
  });
  const read = (file: string): Buffer => readFileSync(join(server.dir, file));
  const pairs = [{ cert_chain: read("node.crt"), private_key: read("node.key") }];
  const credentials = ServerCredentials.createSsl(read("ca.crt"), pairs, true);
  agentPort = await new Promise<number>((resolve, reject) => {
    agent.bindAsync("127.0.0.1:0", credentials, (error, port) => (error === null ? resolve(port) : reject(error)));
  });
  await once(kernel.listen(10251, AGENT_ADDRESS), "listening");
  const addressed = (name: string, address: string) => ({
    apiVersion: "v1",
    kind: "Node",
    metadata: { name },
    status: { addresses: [{ type: "InternalIP", address }], conditions: [{ type: "Ready", status: "True" }] },
  });
  await send("POST", "/api/v1/nodes", addressed("node1", AGENT_ADDRESS));
  await send("POST", "/api/v1/nodes", addressed("node2", "127.23.0.11"));
  await send("POST", "/api/v1/namespaces/default/pods", podNamed("bound", { nodeName: "node1" }));
  await send("POST", "/api/v1/namespaces/default/pods", podNamed("lost", { nodeName: "node2" }));
  await send("POST", "/api/v1/namespaces/default/pods", podNamed("free"));
});
afterAll(async () => {
  agent.forceShutdown();
  kernel.close();
  await server.stop();
});

function open(method: string, path: string, body?: unknown): Promise<IncomingMessage> {
  const payload = body === undefined ? undefined : JSON.stringify(body);
  const headers = payload === undefined ? {} : { "content-type": "application/json" };
  const ca = readFileSync(join(server.dir, "ca.crt"));
  const to = {
    host: "127.0.0.1",
    port: server.ports.rest,
    path,
    method,
    agent: false,
    ca,
    ...readKeyPair(server.dir, "admin"),
    headers,
  };
  return new Promise((resolve, reject) => {
    httpsRequest(to, resolve).on("error", reject).end(payload);
  });
}

async function send(method: string, path: string, body?: unknown): Promise<{ status: number; text: string }> {
  const response = await open(method, path, body);
  let text = "";
  for await (const chunk of response) text += String(chunk);
  return { status: response.statusCode ?? 0, text };
}

const logs = (pod: string, query = "") => send("GET", `/api/v1/namespaces/default/pods/${pod}/log${query}`);

describe("pod logs", () => {
  it("wait for a ready node that is too busy to complete the handshake", { timeout: 30_000 }, async () => {
    nextHandshakeDelayMs = 4500;
    expect(await logs("bound")).toEqual({ status: 200, text: "one\n" });
    expect(nextHandshakeDelayMs, "the delay was unused, since an earlier test has left a connection").toBe(0);
  });

  it("are read from the agent of the pod's node", async () => {
    requests = [];
    expect(await logs("bound", "?tailLines=5&timestamps=true&limitBytes=100")).toEqual({ status: 200, text: "one\n" });
    expect(requests[0]).toMatchObject({
      pod: "bound",
      container: "c",
      tailLines: 5n,
      timestamps: true,
      limitBytes: 100n,
    });
    expect(requests[0]!.podUid).toMatch(/^[0-9a-f-]{36}$/);
  });

  it("end at their limit, even if the node ignores it", async () => {
    expect(await logs("bound", "?limitBytes=2")).toEqual({ status: 200, text: "on" });
    expect(await logs("bound", "?limitBytes=6&follow=true")).toEqual({ status: 200, text: "one\ntw" });
  });

  it("are streamed until the client disconnects", async () => {
    const response = await open("GET", "/api/v1/namespaces/default/pods/bound/log?follow=True");
    let text = "";
    for await (const chunk of response) {
      text += String(chunk);
      if (text.includes("two")) break;
    }
    expect(text).toBe("one\ntwo\n");
    response.destroy();
  });

  it("are available over WebSocket", async () => {
    const read = async (protocol: string): Promise<string> => {
      const ca = readFileSync(join(server.dir, "ca.crt"));
      const url = `wss://127.0.0.1:${server.ports.rest}/api/v1/namespaces/default/pods/bound/log`;
      const options = { ca, ...readKeyPair(server.dir, "admin"), servername: "" };
      const socket = new WebSocket(url, protocol, options);
      const messages: string[] = [];
      socket.on("message", (data: Buffer, isBinary) =>
        messages.push(`${isBinary ? "binary" : "text"} ${String(data)}`),
      );
      const [code] = (await once(socket, "close")) as [number];
      return [...messages, code].join(" ");
    };
    expect(await read("binary.k8s.io")).toBe("binary one\n 1000");
    expect(await read("base64.binary.k8s.io")).toBe("text b25lCg== 1000");
    await expect(read("v5.channel.k8s.io")).rejects.toThrow("400");
  });

  it("report the reason if there are none", async () => {
    const errorOf = async (pod: string, query = ""): Promise<string> => {
      const { status: code, text } = await logs(pod, query);
      return `${code} ${(JSON.parse(text) as { message: string }).message}`;
    };
    expect(await errorOf("no")).toBe('404 pods "no" not found');
    expect(await errorOf("bound", "?container=x")).toBe(
      "400 container x is not valid for pod bound, choose one of: [c]",
    );
    expect(await errorOf("bound", "?tailLines=-1")).toContain("422 PodLogOptions");
    expect(await errorOf("bound", "?sinceSeconds=1&sinceTime=2026-01-01T00:00:00Z")).toContain("at most one of");
    expect(await errorOf("bound", "?tailLines=x")).toContain("400 tailLines");
    expect(await errorOf("bound", "?previous=true")).toBe('404 previous terminated container "c" not found');
    expect(await errorOf("free")).toContain('400 container "c" in pod "free" is waiting to start');
    expect(await errorOf("lost")).toBe('503 the agent of node "node2" is unreachable; is the node Ready?');
  });
});

describe("the log by gRPC", () => {
  async function partsOf(options: Partial<ApiLogsRequest>): Promise<{ data: Buffer; text: string }[]> {
    const { client } = new GrpcFixture(server);
    const request = ApiLogsRequest.fromPartial({ namespace: "default", pod: "bound", ...options });
    return client
      .logs(request)
      .toArray()
      .finally(() => client.close());
  }

  it("passes its options to the agent, and distinguishes 0 lines from all lines", async () => {
    expect(await partsOf({})).toEqual([{ data: Buffer.from("one\n"), text: "" }]);
    expect(requests.at(-1)).toMatchObject({ container: "c", tailLines: undefined });
    for (const options of [
      { tailLines: 0n, sinceSeconds: 5n, limitBytes: 9n },
      { sinceTimeMs: 7n, timestamps: true },
    ]) {
      await partsOf(options);
      expect(requests.at(-1)).toMatchObject(options);
    }
    await expect(partsOf({ previous: true })).rejects.toThrow("previous terminated container");
  });

  it("is readable in parts that a default client accepts, with whole characters", async () => {
    const parts = await partsOf({ readable: true, limitBytes: 3_000_000n });
    expect(parts.map(({ text }) => text).join("") === `${"\ufffd".repeat(2_000_000)}ä`).toBe(true);
    expect(parts.filter(({ data }) => data.length > 0)).toEqual([]);
  });
});
