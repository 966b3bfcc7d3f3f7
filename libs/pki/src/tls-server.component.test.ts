import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { type ConnectionOptions, type Server, type TLSSocket, connect } from "node:tls";
import { ConnectionGuard } from "@trireme/overload";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { CONNECTION_BOUNDS, createCa, createTlsServer, issue, serveHostName, tlsPeerOf } from "./index.ts";

const HOST_NAME = "ui.example.com";

describe.each(["tls", "https", "http2"] as const)("a server of %s", (protocol) => {
  async function start(rejectUnauthorized = false) {
    const ca = await createCa("cluster");
    let notify = (): void => {};
    const onChange = (listener: () => void): void => {
      notify = listener;
    };
    const files = { ca: ca.cert, ...(await issue({ ca, cn: "server", server: true })), onChange };
    const connections = new ConnectionGuard(CONNECTION_BOUNDS);
    const server: Server = createTlsServer(protocol, { files, connections, rejectUnauthorized, allowHTTP1: true });
    serveHostName(server, HOST_NAME, files);
    await once(server.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void server.close());
    const { port } = server.address() as AddressInfo;
    const dial = (options: ConnectionOptions): TLSSocket => {
      const socket = connect({ host: "127.0.0.1", port, rejectUnauthorized: false, ...options });
      onTestFinished(() => void socket.destroy());
      return socket.resume();
    };
    return {
      dial,
      pair: await issue({ ca, cn: "caller", client: true }),
      async rotate(): Promise<void> {
        files.ca = (await createCa("next")).cert;
        notify();
      },
      async sessionOf(options: ConnectionOptions): Promise<Buffer> {
        const [session] = await once(dial(options), "session");
        return session;
      },
      /** Connects without a certificate, and returns the server's socket. */
      async resume(session: Buffer): Promise<TLSSocket> {
        // The server may reset the connection.
        dial({ session }).on("error", () => {});
        const [socket] = await once(server, "secureConnection");
        return socket;
      },
    };
  }

  it.each(["", HOST_NAME])("refuses TLS 1.2 for the name '%s', also after a renewal", async (servername) => {
    const { dial, rotate } = await start();
    const handshake = () => once(dial({ servername, maxVersion: "TLSv1.2" }), "secureConnect");
    await expect(handshake()).rejects.toThrow("alert protocol version");
    await rotate();
    await expect(handshake()).rejects.toThrow("alert protocol version");
  });

  it("gives a resumed session the identity of its first handshake", async () => {
    const { pair, resume, sessionOf } = await start();
    const forged = await issue({ ca: await createCa("attacker"), cn: "caller", client: true });
    const peerAfter = async (options: ConnectionOptions) => {
      const socket = await resume(await sessionOf(options));
      expect(socket.isSessionReused()).toBe(true);
      return tlsPeerOf(socket);
    };
    expect((await peerAfter(pair)).certificate?.subject.CN).toBe("caller");
    expect(await peerAfter(forged)).toEqual({ problem: "UNABLE_TO_VERIFY_LEAF_SIGNATURE" });
    expect(await peerAfter({})).toEqual({});
  });

  it("resumes no session after a change of the CAs", async () => {
    const { pair, resume, rotate, sessionOf } = await start();
    const session = await sessionOf(pair);
    await rotate();
    expect(tlsPeerOf(await resume(session))).toEqual({});
  });

  it("disconnects a resumed session whose certificate has expired", async () => {
    const { pair, resume, sessionOf } = await start(true);
    const session = await sessionOf(pair);
    const now = vi.spyOn(Date, "now").mockReturnValue(Date.UTC(2200, 0));
    const socket = await resume(session).finally(() => now.mockRestore());
    expect(tlsPeerOf(socket)).toEqual({ problem: "CERT_HAS_EXPIRED" });
    expect(socket.destroyed).toBe(true);
  });
});
