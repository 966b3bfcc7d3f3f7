/**
 * Goal: a compromised node that sends bogus responses to exec, attach, port-forward and log requests (A28) gains
 * nothing, and the client receives a 502. Method: fake agents with node certificates.
 */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import {
  type ServerHttp2Stream,
  type Http2SecureServer,
  type IncomingHttpHeaders,
  createSecureServer,
} from "node:http2";
import { request as httpsRequest } from "node:https";
import { type Server, createServer } from "node:net";
import { join } from "node:path";
import { readKeyPair } from "@trireme/pki";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { podNamed } from "../../testing/fixture.ts";
import { type ServerFixture, agentAddress, startServer } from "../../testing/server-fixture.ts";

const AGENT_PORT = 10_251;

/** Addresses, certificates and responses of the fake nodes. */
const NODES = {
  redirecting: { address: agentAddress(1), cn: "system:node:redirecting", status: 302 },
  agreeing: { address: agentAddress(2), cn: "system:node:agreeing", status: 200 },
  another: { address: agentAddress(3), cn: "system:node:agreeing", status: 200 },
  foreign: { address: agentAddress(4), cn: "system:node:foreign", status: 200, foreign: true },
  elsewhere: { address: agentAddress(5), cn: "system:node:elsewhere", status: 200, san: agentAddress(6) },
} as const;

let server: ServerFixture;
let trap: Server;
let trapped = 0;
const agents: Http2SecureServer[] = [];
const received: IncomingHttpHeaders[] = [];

beforeAll(async () => {
  server = await startServer();
  trap = createServer((socket) => {
    trapped += 1;
    socket.destroy();
  });
  await new Promise<void>((resolve) => trap.listen(0, "127.0.0.1", resolve));
  const { port } = trap.address() as { port: number };
  for (const [name, node] of Object.entries(NODES)) {
    const san = "san" in node ? node.san : node.address;
    await server.identity(name, { cn: node.cn, san, foreign: "foreign" in node });
    const agent = createSecureServer(readKeyPair(server.dir, name));
    agent.on("stream", (stream: ServerHttp2Stream, headers) => {
      received.push(headers);
      stream.on("error", () => undefined);
      stream.respond({ ":status": node.status, location: `https://127.0.0.1:${port}/`, "set-cookie": "stolen=1" });
      stream.end("come here");
    });
    agent.on("sessionError", () => undefined);
    await new Promise<void>((resolve) => agent.listen(AGENT_PORT, node.address, resolve));
    agents.push(agent);
    const addresses = [{ type: "InternalIP", address: node.address }];
    const created = { apiVersion: "v1", kind: "Node", metadata: { name }, status: { addresses } };
    expect((await send("POST", "/api/v1/nodes", {}, created)).code).toBe(201);
    const pod = podNamed(`on-${name}`, { nodeName: name });
    expect((await send("POST", "/api/v1/namespaces/default/pods", {}, pod)).code).toBe(201);
  }
});
afterAll(async () => {
  for (const agent of agents) agent.close();
  trap.close();
  await server.stop();
});

interface Answer {
  readonly code: number;
  readonly headers: IncomingMessage["headers"];
  readonly text: string;
}

/** Sends a request and reads until the connection closes. */
async function send(
  method: string,
  path: string,
  headers: Readonly<Record<string, string>> = {},
  body?: unknown,
): Promise<Answer> {
  const ca = readFileSync(join(server.dir, "ca.crt"));
  const to = {
    host: "127.0.0.1",
    port: server.ports.rest,
    path,
    method,
    agent: false,
    ca,
    ...readKeyPair(server.dir, "admin"),
  };
  const request = httpsRequest({ ...to, headers: { "content-type": "application/json", ...headers } });
  const socket = once(request, "socket").then(([one]) => once(one, "close"));
  request.end(body === undefined ? undefined : JSON.stringify(body));
  const [response] = (await Promise.race([once(request, "response"), once(request, "upgrade")])) as [IncomingMessage];
  let text = "";
  for await (const chunk of response) text += String(chunk);
  await socket;
  return { code: response.statusCode ?? 0, headers: response.headers, text };
}

const SPDY = { connection: "Upgrade", upgrade: "SPDY/3.1", "x-stream-protocol-version": "v4.channel.k8s.io" };
const CREDENTIALS = { authorization: "Bearer secret", cookie: "session=1", "x-remote-user": "admin" };
const REQUESTS = [
  ["POST", "exec?command=id&stdout=1", SPDY],
  ["POST", "attach?stdout=1", SPDY],
  ["POST", "portforward?ports=80", SPDY],
  ["GET", "log", {}],
] as const;

describe("a compromised node (A28)", () => {
  it.each(Object.keys(NODES))("that returns %s causes a 502 without credentials or redirects", async (name) => {
    received.length = 0;
    const answers = await Promise.all(
      REQUESTS.map(([method, what, headers]) =>
        send(method, `/api/v1/namespaces/default/pods/on-${name}/${what}`, { ...headers, ...CREDENTIALS }),
      ),
    );
    for (const { code, headers, text } of answers) {
      expect([code, (JSON.parse(text) as { reason: string }).reason]).toEqual([502, "BadGateway"]);
      expect([headers["location"], headers["set-cookie"]]).toEqual([undefined, undefined]);
      expect(text).toContain(name);
      expect(text).not.toContain("come here");
    }
    expect(trapped).toBe(0);
    // A server without the node's certificate receives no data.
    expect(received.length).toBe(["redirecting", "agreeing"].includes(name) ? REQUESTS.length : 0);
    for (const headers of received) {
      expect(Object.keys(headers).filter((key) => /auth.*ion|cookie|remote|impersonate/.test(key))).toEqual([]);
    }
  });
});
