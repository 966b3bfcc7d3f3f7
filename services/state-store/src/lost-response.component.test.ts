import { promisify } from "node:util";
import { Server, ServerCredentials, type ServerDuplexStream } from "@grpc/grpc-js";
import { createCa, issue } from "@trireme/pki";
import { type OpenRequest, type OpenResponse, SessionServiceService } from "@trireme/proto/trireme/store/v1/session";
import { createStoreClient } from "@trireme/store-client";
import { expect, it, onTestFinished } from "vitest";

it("a client does not repeat a write whose response is lost", async () => {
  const ca = await createCa("test CA");
  const pair = await issue({ ca, cn: "store", sans: ["localhost"], server: true, client: true });
  const tls = { ca: Buffer.from(ca.cert), cert: Buffer.from(pair.cert), key: Buffer.from(pair.key) };
  const received: unknown[] = [];
  const server = new Server();
  onTestFinished(() => server.forceShutdown());
  server.addService(SessionServiceService, {
    open: (stream: ServerDuplexStream<OpenRequest, OpenResponse>) =>
      stream.on("data", ({ requests }: OpenRequest) => {
        received.push(...requests);
        stream.end();
      }),
  });
  const credentials = ServerCredentials.createSsl(null, [{ cert_chain: tls.cert, private_key: tls.key }]);
  const port = await promisify(server.bindAsync.bind(server))("127.0.0.1:0", credentials);
  const client = createStoreClient({ endpoints: [`127.0.0.1:${port}`], tls });
  onTestFinished(() => client.close());
  await expect(client.put({ key: "k", value: Buffer.of(1) })).rejects.toMatchObject({ code: "Unknown" });
  expect(received).toHaveLength(1);
});
