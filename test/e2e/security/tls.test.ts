/**
 * Goal: all addresses in `tri status` reject plaintext, clients without a certificate, and certificates from another
 * CA. Method: raw sockets and TLS without client libraries.
 */
import { mkdtempSync, readFileSync, rmSync, statSync } from "node:fs";
import { connect as connectTcp } from "node:net";
import { connect as connectHttp2 } from "node:http2";
import { connect as connectTls } from "node:tls";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { type ClusterStatus, adminCredentials, ensureCluster, status } from "../cluster.ts";
import { must } from "../process.ts";

const TIMEOUT_MS = 15_000;

const strip = (address: string): string => address.replace(/^[a-z]+:\/\//, "").replace(/\/.*$/, "");

/** Returns all addresses in the status. */
function addressesOf(now: ClusterStatus): Map<string, string> {
  const out = new Map<string, string>();
  for (const server of now.servers) {
    for (const [kind, address] of Object.entries(server.endpoints)) out.set(`${server.name} ${kind}`, strip(address));
  }
  out.set("api", strip(now.apiAddress));
  for (const [i, endpoint] of now.etcd.endpoints.entries()) out.set(`etcd ${i}`, strip(endpoint));
  return out;
}

/** Sends a plaintext HTTP request and returns the response. */
function plaintext(address: string): Promise<string> {
  const [host, port] = address.split(":");
  return new Promise((resolve) => {
    let got = "";
    const socket = connectTcp({ host: host!, port: Number(port) }, () =>
      socket.write("GET /api/v1/namespaces HTTP/1.1\r\nHost: x\r\n\r\n"),
    );
    const done = (): void => {
      socket.destroy();
      resolve(got);
    };
    socket.setTimeout(TIMEOUT_MS, done);
    socket.on("data", (chunk) => (got += chunk.toString("latin1")));
    socket.on("error", done);
    socket.on("close", done);
  });
}

interface Credentials {
  readonly cert?: Buffer;
  readonly key?: Buffer;
}

/** Sends a request over TLS and returns the status line or the connection error. */
async function overTls(address: string, credentials: Credentials): Promise<string> {
  const first = await overHttp1(address, credentials);
  // gRPC ports only support HTTP/2, so rejecting HTTP/1.1 says nothing about certificates.
  return first.includes("no application protocol") ? overHttp2(address, credentials) : first;
}

function overHttp1(address: string, credentials: Credentials): Promise<string> {
  const [host, port] = address.split(":");
  return new Promise((resolve) => {
    let got = "";
    const options = { host: host!, port: Number(port), rejectUnauthorized: false, ALPNProtocols: ["http/1.1"] };
    const socket = connectTls({ ...options, ...credentials }, () => {
      socket.write("GET /api/v1/namespaces HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    });
    const done = (): void => {
      socket.destroy();
      resolve(got);
    };
    socket.setTimeout(TIMEOUT_MS, done);
    socket.on("data", (chunk) => (got += chunk.toString("latin1")));
    socket.on("error", (error) => {
      got += `error: ${error.message}`;
      done();
    });
    socket.on("close", done);
  });
}

function overHttp2(address: string, credentials: Credentials): Promise<string> {
  return new Promise((resolve) => {
    const session = connectHttp2(`https://${address}`, { rejectUnauthorized: false, ...credentials });
    const done = (result: string): void => {
      session.destroy();
      resolve(result);
    };
    session.on("error", (error) => done(`error: ${error.message}`));
    session.on("close", () => done("error: closed"));
    session.setTimeout(TIMEOUT_MS, () => done("error: no response"));
    const stream = session.request({
      ":method": "POST",
      ":path": "/trireme.api.v1.ManifestService/List",
      "content-type": "application/grpc",
      te: "trailers",
    });
    stream.on("error", (error) => done(`error: ${error.message}`));
    stream.on("response", (headers) => done(`HTTP/2 ${headers[":status"]} grpc-status ${headers["grpc-status"]}`));
    // An empty gRPC message: not compressed, length 0.
    stream.end(Buffer.alloc(5));
  });
}

/** Start of a TLS alert record. */
const TLS_ALERT = String.fromCharCode(0x15, 3);

/**
 * Returns whether a response rejects the client: a TLS alert, a closed connection, 400, 401, or gRPC's UNAUTHENTICATED
 * (16).
 */
const isRejection = (response: string): boolean =>
  /^HTTP\/1\.1 (400|401) |^HTTP\/2 200 grpc-status 16$|^$|error: |alert/.test(response) ||
  response.startsWith(TLS_ALERT);

describe("all addresses", () => {
  let addresses: Map<string, string>;
  let dir = "";
  let foreign: Credentials;

  beforeAll(async () => {
    await ensureCluster();
    addresses = addressesOf(await status());
    dir = mkdtempSync(join(tmpdir(), "trireme-ca-"));
    const ec = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"];
    const subject = ["-subj", "/O=system:masters/CN=admin"];
    await must("openssl", [
      "req",
      "-x509",
      ...ec,
      ...subject,
      "-days",
      "1",
      "-keyout",
      `${dir}/key`,
      "-out",
      `${dir}/crt`,
    ]);
    foreign = { cert: readFileSync(`${dir}/crt`), key: readFileSync(`${dir}/key`) };
  });
  afterAll(() => rmSync(dir, { recursive: true, force: true }));

  it("reject plaintext", async () => {
    expect(addresses.size).toBeGreaterThanOrEqual(13);
    for (const [what, address] of addresses) {
      const response = await plaintext(address);
      expect(response.includes("200 OK") || response.includes("NamespaceList"), `${what} ${address}: ${response}`).toBe(
        false,
      );
    }
  });

  it("reject clients without a certificate", async () => {
    for (const [what, address] of addresses) {
      const response = await overTls(address, {});
      expect(isRejection(response), `${what} ${address}: ${JSON.stringify(response.slice(0, 200))}`).toBe(true);
    }
  });

  it("reject certificates of another CA, even for system:masters", async () => {
    for (const [what, address] of addresses) {
      const response = await overTls(address, foreign);
      expect(isRejection(response), `${what} ${address}: ${JSON.stringify(response.slice(0, 200))}`).toBe(true);
    }
  });

  it("accept the admin's certificate", async () => {
    const { server, cert, key } = await adminCredentials();
    expect(await overTls(strip(server), { cert, key })).toMatch(/^HTTP\/1\.1 200/);
    const { grpc } = (await status()).servers[0]!.endpoints;
    const response = await overTls(strip(grpc!), { cert, key });
    expect(response).toMatch(/^HTTP\/2 200/);
    expect(isRejection(response), response).toBe(false);
  });

  it("gives only root access to keys and runtime sockets", async () => {
    const now = await status();
    for (const node of now.nodes) {
      const { mode, uid, gid } = statSync(node.criSocket);
      expect([mode & 0o007, uid, gid], node.criSocket).toEqual([0, 0, 0]);
    }
    expect(statSync(now.etcd.key).mode & 0o077).toBe(0);
    expect(statSync(now.kubeconfig).mode & 0o077).toBe(0);
  });
});
