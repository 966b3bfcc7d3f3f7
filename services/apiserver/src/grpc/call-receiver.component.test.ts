import { readFileSync } from "node:fs";
import { type ChannelOptions, Client, compressionAlgorithms, credentials, status } from "@grpc/grpc-js";
import { GRPC_TO_ADDRESS } from "@trireme/pki";
import { ListRequest, ManifestServiceService } from "@trireme/proto/trireme/api/v1/manifest";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { type ServerFixture, startServer } from "../../testing/server-fixture.ts";

const HEALTH = "/grpc.health.v1.Health/Check";
const LIST = ManifestServiceService.list.path;

let server: ServerFixture;
beforeAll(async () => {
  server = await startServer();
});
afterAll(() => server.stop());

function call(path: string, message: Uint8Array, options: ChannelOptions = {}): Promise<{ code: status }> {
  const read = (name: string): Buffer => readFileSync(`${server.dir}/${name}`);
  const tls = credentials.createSsl(read("ca.crt"), read("admin.key"), read("admin.crt"));
  const client = new Client(`127.0.0.1:${server.ports.grpc}`, tls, { ...GRPC_TO_ADDRESS, ...options });
  onTestFinished(() => client.close());
  const unchanged = (bytes: Buffer): Buffer => bytes;
  return new Promise((resolve) => {
    client.makeUnaryRequest(path, unchanged, unchanged, Buffer.from(message), (error) =>
      resolve(error ?? { code: status.OK }),
    );
  });
}

function listRequest(fieldSelector: string): Uint8Array {
  const resource = { version: "v1", resource: "namespaces" };
  return ListRequest.encode(ListRequest.fromPartial({ resource, fieldSelector })).finish();
}

it.each([
  [HEALTH, new Uint8Array()],
  [LIST, listRequest("")],
])("refuses a compressed request to %s", async (path, message) => {
  const gzip = { "grpc.default_compression_algorithm": compressionAlgorithms.gzip };
  expect(await call(path, message)).toMatchObject({ code: status.OK });
  expect(await call(path, message, gzip)).toMatchObject({ code: status.UNIMPLEMENTED });
});

it("refuses a large selector before it parses it", async () => {
  const error = await call(LIST, listRequest("a=b,".repeat(1_000_000)));
  expect(error).toHaveProperty("details", "the request exceeds 65536 bytes");
});
