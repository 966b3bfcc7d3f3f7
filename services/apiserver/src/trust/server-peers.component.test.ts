import { mkdtempSync, rmSync } from "node:fs";
import { type Server, createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Ca, createCa, deriveNodeAuthority, issue, writeKeyPair, writePrivateFile } from "@trireme/pki";
import { afterEach, beforeEach, expect, it } from "vitest";
import { ServerPeers } from "./server-peers.ts";

const HOST = "127.0.0.1";
let dir = "";
let ca: Ca;
let servers: Server[] = [];
let requests = 0;

beforeEach(async () => {
  dir = mkdtempSync(join(tmpdir(), "peers-"));
  ca = await createCa("trireme-ca");
  writePrivateFile(join(dir, "ca.crt"), ca.cert);
  const own = { ca, cn: "system:apiserver:server1", o: "system:apiservers", client: true };
  writeKeyPair(dir, "apiserver-client", await issue(own));
  requests = 0;
});
afterEach(() => {
  for (const server of servers.splice(0)) server.close();
  rmSync(dir, { recursive: true });
});

/** Starts a server that presents the given certificate, and calls it. */
async function call(signer: Ca, cn: string, address = HOST): Promise<string> {
  const peer = await startPeer(signer, cn, address);
  return new ServerPeers(dir, "", async () => [peer]).call(peer, "POST", "/ring", "a secret key");
}

async function startPeer(signer: Ca, cn: string, address = HOST): Promise<string> {
  const { cert, key } = await issue({ ca: signer, cn, sans: [address], server: true });
  const server = createServer({ cert, key }, (_, response) => {
    requests += 1;
    response.end("ring");
  });
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, HOST, resolve));
  return `${HOST}:${(server.address() as AddressInfo).port}`;
}

it("sends keys only to an apiserver at its own address", async () => {
  expect(await call(ca, "kube-apiserver")).toBe("ring");
  expect(requests).toBe(1);
  const nodes = await deriveNodeAuthority(ca);
  for (const cn of ["system:node:node1", "nats:server2", "admin"]) {
    await expect(call(ca, cn)).rejects.toThrow(`its certificate belongs to "${cn}"`);
  }
  await expect(call(ca, "kube-apiserver", "127.0.0.2")).rejects.toThrow("does not match certificate's altnames");
  await expect(call(nodes, "kube-apiserver")).rejects.toThrow("is unreachable");
  expect(requests).toBe(1);
});

it("keeps a connection on request, and checks the identity of its server", async () => {
  const peers = new ServerPeers(dir, "", async () => []);
  const poll = (peer: string) =>
    peers.call(peer, "GET", "/", undefined, { timeoutMs: 30_000, maxBytes: 100, keepAlive: true });
  const peer = await startPeer(ca, "kube-apiserver");
  let connections = 0;
  servers[0]!.on("connection", () => (connections += 1));
  for (let i = 0; i < 3; i++) await poll(peer);
  expect(connections).toBe(1);
  await expect(poll(await startPeer(ca, "admin"))).rejects.toThrow(`its certificate belongs to "admin"`);
});
