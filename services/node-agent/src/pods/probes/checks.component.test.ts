import { createServer } from "node:http";
import { type AddressInfo, createServer as createTcpServer } from "node:net";
import { Server, ServerCredentials } from "@grpc/grpc-js";
import { HealthService } from "@trireme/proto/grpc/health/v1/health";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { check, redirected } from "./checks.ts";

// Goal: probes return the same results as in kubelet. Method: real servers on this machine, and closed ports.

const HOST = "127.0.0.1";
const web = createServer((request, response) => {
  const { url = "", headers } = request;
  if (url === "/moved") return response.writeHead(302, { location: "/there?x=1" }).end();
  if (url === "/other-host") return response.writeHead(302, { location: "http://192.0.2.1/" }).end("Found");
  if (url === "/endless") return response.writeHead(302, { location: "http://192.0.2.1/" }).write("x".repeat(9000));
  if (url === "/loop") return response.writeHead(302, { location: "/loop" }).end();
  if (url === "/slow") return undefined;
  if (url === "/headers") {
    return response.writeHead(headers.host === "shop.example" && headers["x-a"] === "1" ? 200 : 400).end();
  }
  return response.writeHead(url === "/there?x=1" ? 200 : 503).end();
});
const grpc = new Server();
let httpPort = 0;
let grpcPort = 0;
let closed = 0;

beforeAll(async () => {
  await new Promise<void>((resolve) => web.listen(0, HOST, resolve));
  httpPort = (web.address() as AddressInfo).port;
  grpc.addService(HealthService, {
    check: (call: { request: { service: string } }, answer: (error: null, response: { status: number }) => void) =>
      answer(null, { status: call.request.service === "unhealthy" ? 2 : 1 }),
    watch: () => undefined,
  });
  grpcPort = await new Promise((resolve, reject) => {
    grpc.bindAsync(`${HOST}:0`, ServerCredentials.createInsecure(), (error, port) =>
      error === null ? resolve(port) : reject(error),
    );
  });
  const unused = createTcpServer();
  await new Promise<void>((resolve) => unused.listen(0, HOST, resolve));
  closed = (unused.address() as AddressInfo).port;
  await new Promise((resolve) => unused.close(resolve));
});
afterAll(() => {
  web.close();
  web.closeAllConnections();
  grpc.forceShutdown();
});

const container = { name: "c", ports: [] };
const where = { cri: undefined as never, container, containerId: "c0", ip: HOST };
const http = (path: string, more: object = {}, timeoutSeconds = 30) =>
  check({ httpGet: { path, port: httpPort, ...more }, timeoutSeconds }, where);

it("connects to no port of the node for a pod that has lost its address", async () => {
  const port = httpPort;
  for (const probe of [{ httpGet: { path: "/moved", port } }, { tcpSocket: { port } }, { grpc: { port: grpcPort } }]) {
    expect(await check(probe, { ...where, ip: "" })).toEqual({ ok: false, message: "the pod has no IP address" });
  }
});

describe("an HTTP probe", () => {
  it("follows redirects to the same host and accepts those to another one", async () => {
    expect(await http("/moved")).toEqual({ ok: true, message: "" });
    const warning = "Probe terminated redirects, Response body: ";
    expect(await http("/other-host")).toEqual({ ok: true, message: "", warning: `${warning}Found` });
    expect((await http("/endless")).warning).toBe(warning + "x".repeat(512));
    expect(await http("/loop")).toEqual({ ok: false, message: "stopped after 10 redirects" });
  });

  it("sends the headers of the manifest, including Host", async () => {
    const httpHeaders = [
      { name: "Host", value: "shop.example" },
      { name: "X-A", value: "1" },
    ];
    expect((await http("/headers", { httpHeaders })).ok).toBe(true);
  });

  it("returns kubelet's errors", async () => {
    expect((await http("/nowhere")).message).toBe("HTTP probe failed with statuscode: 503");
    expect((await http("/", { port: closed })).message).toBe(
      `Get "http://${HOST}:${closed}/": dial tcp ${HOST}:${closed}: connect: connection refused`,
    );
    expect((await http("/slow", {}, 1)).message).toContain("context deadline exceeded");
  });

  it("resolves redirects with another scheme or port", () => {
    const at = { action: { path: "/a", port: 80 }, host: "10.0.0.1", port: 8080 };
    expect(redirected(at, "/b")).toMatchObject({ port: 8080, action: { path: "/b", scheme: "HTTP" } });
    expect(redirected(at, "https://10.0.0.1/c")).toMatchObject({ port: 443, action: { scheme: "HTTPS" } });
    expect(redirected(at, "ftp://10.0.0.1/c")).toBeUndefined();
    expect(redirected(at, undefined)).toBeUndefined();
  });
});

describe("the other probes", () => {
  it("support gRPC", async () => {
    const probe = (port: number, service = "", timeoutSeconds = 30) =>
      check({ grpc: { port, service }, timeoutSeconds }, where);
    expect(await probe(grpcPort)).toEqual({ ok: true, message: "" });
    expect((await probe(grpcPort, "unhealthy")).message).toBe('service unhealthy (responded with "NOT_SERVING")');
    expect((await probe(closed, "", 1)).message).toContain(`failed to connect service "${HOST}:${closed}" within 1s`);
  });

  it("support TCP and exec", async () => {
    expect(await check({ tcpSocket: { port: httpPort }, timeoutSeconds: 30 }, where)).toEqual({
      ok: true,
      message: "",
    });
    expect((await check({ tcpSocket: { port: closed }, timeoutSeconds: 30 }, where)).message).toBe(
      `dial tcp ${HOST}:${closed}: connect: connection refused`,
    );
    const execSync = async () => ({ exitCode: 1, stdout: Buffer.from("out "), stderr: Buffer.from("err") });
    const cri = { execSync } as never;
    expect(await check({ exec: { command: ["x"] } }, { ...where, cri })).toEqual({ ok: false, message: "out err" });
  });
});
