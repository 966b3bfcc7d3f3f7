import { once } from "node:events";
import { Agent, request } from "node:https";
import { connect as connectTcp } from "node:net";
import { type TLSSocket, connect } from "node:tls";
import { TriremeError } from "@trireme/base";
import { type Ca, type ServingTls, createCa, issue } from "@trireme/pki";
import { afterEach, beforeAll, describe, expect, it } from "vitest";
import { MetricsServer, type MetricsServerOptions } from "./metrics-server.ts";
import { silentLogger } from "./log.ts";

const ADDRESS = "127.0.0.1";
/** The port of the server under test. */
let port = 0;
let ca: Ca;
let tls: ServingTls;
const servers: MetricsServer[] = [];

beforeAll(async () => {
  ca = await createCa("metrics");
  tls = { ca: ca.cert, ...(await issue({ ca, cn: "first", sans: [ADDRESS], server: true })) };
});
afterEach(async () => {
  for (const server of servers.splice(0)) await server.close();
});

async function serve(options: Partial<MetricsServerOptions> = {}): Promise<void> {
  const server = new MetricsServer({
    tls,
    pages: new Map([["/metrics", async () => "tri_x 1\n"]]),
    problems: () => [],
    authorize: async () => undefined,
    log: silentLogger,
    ...options,
  });
  await server.listen(0, ADDRESS);
  servers.push(server);
  port = server.port;
}

function get(
  path: string,
  method = "GET",
  headers: Record<string, string> = {},
  agent: Agent | false = false,
): Promise<[number, string]> {
  return new Promise((resolve, reject) => {
    const sent = request({ host: ADDRESS, port, path, method, headers, ca: ca.cert, agent }, (answer) => {
      let text = "";
      answer.setEncoding("utf8").on("data", (piece: string) => (text += piece));
      answer.on("end", () => resolve([answer.statusCode ?? 0, text]));
    });
    sent.on("error", reject);
    sent.end();
  });
}

function served(): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket: TLSSocket = connect({ host: ADDRESS, port, ca: ca.cert }, () => {
      resolve(String(socket.getPeerCertificate().subject.CN));
      socket.destroy();
    });
    socket.on("error", reject);
  });
}

describe("MetricsServer", () => {
  it("serves pages to authorized callers, and returns the authorizer's reason to others", async () => {
    const authorized: string[] = [];
    await serve({
      authorize: async ({ path, authorization }) => {
        authorized.push(`${path} ${authorization}`);
        if (authorization === undefined) throw new TriremeError("Unauthorized", "no credentials");
        if (authorization === "Bearer poor") throw new TriremeError("Forbidden", "no permission");
        if (authorization === "Bearer lost") throw new TriremeError("ServiceUnavailable", "no apiserver");
      },
    });
    expect(await get("/metrics?x=1", "GET", { authorization: "Bearer good" })).toEqual([200, "tri_x 1\n"]);
    expect(await get("/metrics")).toEqual([401, "no credentials\n"]);
    expect(await get("/metrics", "GET", { authorization: "Bearer poor" })).toEqual([403, "no permission\n"]);
    expect(await get("/metrics", "GET", { authorization: "Bearer lost" })).toEqual([503, "no apiserver\n"]);
    // Only authorized callers learn that a path does not exist.
    expect((await get("/other"))[0]).toBe(401);
    expect(await get("/other", "GET", { authorization: "Bearer good" })).toEqual([
      404,
      "not found; available paths: /metrics, /livez, /readyz, /healthz\n",
    ]);
    expect(authorized[0]).toBe("/metrics Bearer good");
  });

  it("serves health without authentication, and only GET requests", async () => {
    let problems: string[] = ["no leader", "no disk"];
    await serve({ problems: () => problems, authorize: () => Promise.reject(new Error("unauthorized")) });
    expect(await get("/livez")).toEqual([200, "ok"]);
    expect(await get("/readyz")).toEqual([500, "no leader\nno disk\n"]);
    problems = [];
    expect(await get("/healthz")).toEqual([200, "ok"]);
    expect((await get("/livez", "POST"))[0]).toBe(405);
  });

  it("returns 503 if a page's source does not respond, and hides the details of internal errors", async () => {
    await serve({
      pages: new Map([
        ["/away", () => Promise.reject(new TriremeError("ServiceUnavailable", "the store does not respond"))],
        ["/broken", () => Promise.reject(new Error("secret detail"))],
      ]),
    });
    expect(await get("/away")).toEqual([503, "the store does not respond\n"]);
    const [code, text] = await get("/broken");
    expect(code).toBe(500);
    expect(text).not.toContain("secret");
  });

  it("serves authorized callers while 400 connections without credentials are open", async () => {
    await serve();
    const reader = new Agent({ keepAlive: true, maxSockets: 1 });
    expect((await get("/metrics", "GET", {}, reader))[0]).toBe(200);
    const idle = Array.from({ length: 400 }, () => connectTcp(port, ADDRESS).resume());
    for (const socket of idle) socket.on("error", () => undefined);
    await Promise.all(idle.slice(0, 300).map((socket) => once(socket, "close")));
    // Scrapes succeed on both a new and an existing connection.
    expect((await get("/metrics"))[0]).toBe(200);
    expect((await get("/metrics", "GET", {}, reader))[0]).toBe(200);
    for (const socket of idle) socket.destroy();
    reader.destroy();
  });

  it("shows a renewed certificate to new connections", async () => {
    let now = tls;
    let notify = (): void => {};
    let following = true;
    await serve({
      tls: {
        get ca() {
          return now.ca;
        },
        get cert() {
          return now.cert;
        },
        get key() {
          return now.key;
        },
        onChange: (listener) => {
          notify = listener;
          return () => {
            following = false;
          };
        },
      },
    });
    expect(await served()).toBe("first");
    now = { ca: ca.cert, ...(await issue({ ca, cn: "second", sans: [ADDRESS], server: true })) };
    expect(await served()).toBe("first");
    notify();
    expect(await served()).toBe("second");
    expect(await get("/livez")).toEqual([200, "ok"]);
    await servers.pop()!.close();
    expect(following).toBe(false);
  });
});
