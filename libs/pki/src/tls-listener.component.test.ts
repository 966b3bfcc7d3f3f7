import { once } from "node:events";
import { connect as connectPlain } from "node:net";
import { type TLSSocket, connect } from "node:tls";
import { afterEach, describe, expect, it } from "vitest";
import { type Ca, type TlsFiles, TlsListener, type TlsListenerOptions, createCa, issue } from "./index.ts";
import { serverContextOf } from "./tls-server.ts";

/** A client address and port that no other process uses. The port is outside of the ephemeral range. */
const CALLER = { localAddress: "127.77.0.1", localPort: 20_077 };

const open: TlsListener[] = [];
afterEach(() => {
  for (const listener of open.splice(0)) {
    listener.close();
    listener.destroyConnections();
  }
});

/** Fake TLS files whose certificate the test can rotate. */
class Files implements TlsFiles {
  private listener = (): void => {};
  ca = Buffer.alloc(0);
  cert = Buffer.alloc(0);
  key = Buffer.alloc(0);

  async renew(ca: Ca, cn: string): Promise<void> {
    const pair = await issue({ ca, cn, sans: ["127.0.0.1", "127.0.0.2"], server: true });
    Object.assign(this, { ca: Buffer.from(ca.cert), cert: Buffer.from(pair.cert), key: Buffer.from(pair.key) });
    this.listener();
  }

  onChange(listener: () => void): void {
    this.listener = listener;
  }
}

async function listenerOf(options: Partial<TlsListenerOptions>) {
  const ca = await createCa("listener");
  const files = new Files();
  await files.renew(ca, "first");
  const accepted: TLSSocket[] = [];
  const errors: string[] = [];
  const listener = new TlsListener({
    files,
    rejectUnauthorized: true,
    onConnection: (socket) => void accepted.push(socket),
    onError: (message) => void errors.push(message),
    ...options,
  });
  open.push(listener);
  const port = await listener.listen(0, "0.0.0.0");
  /** Connects with a client certificate signed by `authority`, or without a certificate. */
  const call = async (authority?: Ca, from: Partial<typeof CALLER> = {}, host = "127.0.0.1"): Promise<TLSSocket> => {
    const pair = authority && (await issue({ ca: authority, cn: "caller", client: true }));
    const socket = connect({
      host,
      port,
      ...from,
      ca: ca.cert,
      ALPNProtocols: ["h2"],
      cert: pair?.cert,
      key: pair?.key,
    });
    await once(socket, "secureConnect");
    return socket;
  };
  return { ca, files, accepted, errors, listener, port, call };
}

describe("TlsListener", () => {
  it("passes on connections with the client's certificate, and finds them by peer until they close", async () => {
    const { ca, accepted, listener, call } = await listenerOf({});
    const caller = await call(ca);
    await expect.poll(() => accepted.length).toBe(1);
    expect(accepted[0]!.getPeerCertificate().subject.CN).toBe("caller");
    expect(accepted[0]!.getPeerCertificate()).toBe(accepted[0]!.getPeerCertificate());
    const peer = `127.0.0.1:${caller.localPort}`;
    expect(listener.socketOf(peer)).toBe(accepted[0]);
    listener.destroyConnections();
    await once(caller, "close");
    await expect.poll(() => listener.socketOf(peer)).toBeUndefined();
  });

  it("rejects a second connection from the same peer address, which gRPC cannot distinguish", async () => {
    const { ca, accepted, errors, listener, call } = await listenerOf({});
    await call(ca, CALLER);
    await expect.poll(() => accepted.length).toBe(1);
    // Connect from the same source address and port to a different server address.
    const second = await call(ca, CALLER, "127.0.0.2");
    await Promise.race([once(second, "error"), once(second, "close")]);
    expect([accepted.length, errors]).toEqual([1, ["connection refused"]]);
    expect(listener.socketOf(`${CALLER.localAddress}:${CALLER.localPort}`)).toBe(accepted[0]);
  });

  it("rejects clients without a valid certificate in the handshake, or accepts them as unauthorized", async () => {
    const foreign = await createCa("foreign");
    const strict = await listenerOf({});
    for (const authority of [undefined, foreign]) {
      const rejected = await strict.call(authority);
      await Promise.race([once(rejected, "error"), once(rejected, "close")]);
    }
    expect(strict.accepted).toEqual([]);
    expect(strict.errors).toEqual(["tls handshake failed", "tls handshake failed"]);
    const lenient = await listenerOf({ rejectUnauthorized: false });
    const unauthorized = await lenient.call(foreign);
    await expect.poll(() => lenient.accepted.length).toBe(1);
    expect(lenient.accepted[0]!.authorized).toBe(false);
    unauthorized.destroy();
  });

  it("parses a certificate once, and verifies it in each handshake against the current CA", async () => {
    const { ca, files, accepted, port } = await listenerOf({ rejectUnauthorized: false });
    const [first, second] = await Promise.all([1, 2].map(() => issue({ ca, cn: "caller", client: true })));
    const accept = async (pair: typeof first): Promise<TLSSocket> => {
      const at = accepted.length;
      connect({ host: "127.0.0.1", port, ...pair, rejectUnauthorized: false }).on("error", () => undefined);
      await expect.poll(() => accepted[at]).toBeDefined();
      return accepted[at]!;
    };
    const certificate = (await accept(first)).getPeerCertificate();
    expect((await accept(first)).getPeerCertificate()).toBe(certificate);
    expect((await accept(second)).getPeerCertificate().serialNumber).not.toBe(certificate.serialNumber);
    await files.renew(await createCa("listener"), "rotated");
    const rejected = await accept(first);
    expect(rejected.authorized).toBe(false);
    expect(rejected.getPeerCertificate()).not.toBe(certificate);
  });

  it("closes connections that do not complete the handshake", async () => {
    const { port, accepted } = await listenerOf({ handshakeTimeoutMs: 200 });
    // The second client sends the first byte of a TLS record.
    const closed = ["", "\x16"].map((bytes) => {
      const client = connectPlain(port, "127.0.0.1").on("error", () => undefined);
      client.resume().write(bytes);
      return new Promise((resolve) => client.once("close", resolve));
    });
    await Promise.all(closed);
    expect(accepted).toEqual([]);
  });

  it("uses renewed certificates for new connections", async () => {
    const { ca, files, call } = await listenerOf({});
    const before = await call(ca);
    await files.renew(ca, "second");
    const after = await call(ca);
    expect([before, after].map((socket) => socket.getPeerCertificate().subject.CN)).toEqual(["first", "second"]);
    before.destroy();
    after.destroy();
  });
});

it("appends the CA that has signed a server's certificate, among others of the same name", async () => {
  const [old, current] = await Promise.all([createCa("cluster"), createCa("cluster")]);
  const { cert, key } = await issue({ ca: current, cn: "server", server: true });
  const chainOf = (ca: string, own = cert): string =>
    String(serverContextOf({ ca: Buffer.from(ca), cert: Buffer.from(own), key: Buffer.from(key) }).cert);
  expect(chainOf(old.cert + current.cert)).toBe(`${cert}\n${current.cert}`);
  expect(chainOf(old.cert)).toBe(cert);
  expect(chainOf(current.cert, cert + old.cert)).toBe(cert + old.cert);
});
