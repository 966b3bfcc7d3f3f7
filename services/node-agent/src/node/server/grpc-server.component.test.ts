import { credentials, status } from "@grpc/grpc-js";
import { type CertRequest, createCa, issue } from "@trireme/pki";
import { LogsRequest, NodeServiceClient } from "@trireme/proto/trireme/node/v1/node";
import { silentLogger } from "@trireme/telemetry";
import { expect, it, onTestFinished } from "vitest";
import { GrpcServer, type GrpcServerOptions } from "./grpc-server.ts";

const HOST = "127.0.0.1";

/** Requests a log with a certificate of the cluster's CA, and returns the status code. */
async function statusFor(subject: Pick<CertRequest, "cn" | "o">): Promise<number> {
  const ca = await createCa("ca");
  const filesOf = async (request: Omit<CertRequest, "ca">) => {
    const { cert, key } = await issue({ ...request, ca });
    return { ca: Buffer.from(ca.cert), cert: Buffer.from(cert), key: Buffer.from(key) };
  };
  const tls = await filesOf({ cn: "agent", sans: ["agent"], server: true });
  const read = async function* (): AsyncGenerator<Buffer> {
    yield Buffer.from("a line");
  };
  const options = { address: HOST, port: 0, tls, logs: { read }, log: silentLogger };
  const server = new GrpcServer(options as unknown as GrpcServerOptions);
  const port = await server.start();
  const own = await filesOf({ ...subject, client: true });
  const client = new NodeServiceClient(`${HOST}:${port}`, credentials.createSsl(own.ca, own.key, own.cert), {
    "grpc.ssl_target_name_override": "agent",
  });
  onTestFinished(() => {
    client.close();
    return server.stop();
  });
  const call = client.logs(LogsRequest.fromPartial({}));
  return new Promise((resolve) => {
    call.on("error", () => {});
    call.on("status", ({ code }) => resolve(code));
    call.resume();
  });
}

it("serves an apiserver", async () => {
  expect(await statusFor({ cn: "system:apiserver:s1", o: "system:apiservers" })).toBe(status.OK);
});

// The API signs such names for users.
it.each([
  { cn: "ann" },
  { cn: "ann\nO=system:apiservers" },
  { cn: "ann\u2028O=system:apiservers" },
  { cn: "ann", o: ["developers", "testers\u2029O=system:apiservers"] },
])("rejects the subject %j", async (subject) => {
  expect(await statusFor(subject)).toBe(status.PERMISSION_DENIED);
});
