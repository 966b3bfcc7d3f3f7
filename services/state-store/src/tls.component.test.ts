import { promisify } from "node:util";
import { Server, ServerCredentials, status } from "@grpc/grpc-js";
import { NATS_ROUTES_GROUP, createCa, issue } from "@trireme/pki";
import { expect, it, onTestFinished } from "vitest";
import { peerClient } from "./peers/link.ts";

/** A member has no name until it has started. A call that reaches the server fails as unimplemented. */
it.each([
  ["a member", "", { sans: ["127.0.0.1"] }, status.UNIMPLEMENTED],
  ["another address", "", { sans: ["localhost"] }, status.UNAVAILABLE],
  ["NATS on a member's machine", "", { sans: ["127.0.0.1"], o: NATS_ROUTES_GROUP }, status.UNAVAILABLE],
  ["the named member", "a", { sans: ["a"] }, status.UNIMPLEMENTED],
  ["another member at its address", "b", { sans: ["a", "localhost", "127.0.0.1"] }, status.UNAVAILABLE],
])("calls a peer only if it is the member: the certificate of %s", async (_, name, subject, code) => {
  const ca = await createCa("peer-ca");
  const pair = await issue({ ca, cn: "a", server: true, client: true, ...subject });
  const tls = { ca: Buffer.from(ca.cert), cert: Buffer.from(pair.cert), key: Buffer.from(pair.key) };
  const server = new Server();
  const own = ServerCredentials.createSsl(null, [{ cert_chain: tls.cert, private_key: tls.key }]);
  const port = await promisify(server.bindAsync.bind(server))("127.0.0.1:0", own);
  const client = peerClient(`127.0.0.1:${port}`, name, tls);
  onTestFinished(() => {
    client.close();
    server.forceShutdown();
  });
  const same = (bytes: Buffer): Buffer => bytes;
  const error = await new Promise((resolve) => client.makeUnaryRequest("/a/b", same, same, Buffer.of(), resolve));
  expect(error).toMatchObject({ code });
});
