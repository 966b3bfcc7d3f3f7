/** Goal: a stream of DeployService ends with UNAVAILABLE if its server can no longer follow the cluster. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { credentials, status } from "@grpc/grpc-js";
import { systemClock } from "@trireme/base";
import { GRPC_TO_ADDRESS } from "@trireme/pki";
import { DeployServiceClient, WaitRequest } from "@trireme/proto/trireme/api/v1/deploy";
import { expect, it, onTestFinished, vi } from "vitest";
import { startServer } from "../../testing/server-fixture.ts";
import { Readiness } from "../http/health.ts";

it("ends its streams once it has been unready for several heartbeats, and at its shutdown", async () => {
  const after = (ms: number, callback: () => void) => systemClock.after(ms === 1000 ? 20 : ms, callback);
  const server = await startServer(undefined, undefined, { ...systemClock, after });
  const [ca, key, cert] = ["ca.crt", "admin.key", "admin.crt"].map((name) => readFileSync(join(server.dir, name)));
  const client = new DeployServiceClient(
    `127.0.0.1:${server.ports.grpc}`,
    credentials.createSsl(ca, key, cert),
    GRPC_TO_ADDRESS,
  );
  onTestFinished(() => client.close());
  const errorAfter = async (fault: () => unknown): Promise<unknown> => {
    const object = { resource: { version: "v1", resource: "namespaces" }, name: "default" };
    const call = client.wait(WaitRequest.fromPartial({ object, condition: "Never" }));
    await once(call, "data");
    const [[error]] = await Promise.all([once(call, "error"), fault()]);
    return error;
  };
  const problems = vi.spyOn(Readiness.prototype, "problems");
  const unready = await errorAfter(() => problems.mockReturnValue(["no quorum"]));
  problems.mockRestore();
  const stopped = await errorAfter(() => server.stop());
  expect(unready).toMatchObject({ code: status.UNAVAILABLE, details: expect.stringContaining("no quorum") });
  expect(stopped).toMatchObject({ code: status.UNAVAILABLE });
});
