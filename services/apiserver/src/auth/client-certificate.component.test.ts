import { readKeyPair } from "@trireme/pki";
import { getAfterRenegotiation } from "@trireme/fixtures";
import { expect, it, onTestFinished } from "vitest";
import { sendTo, startServer } from "../../testing/server-fixture.ts";

it("does not accept a forged administrator who renegotiates with the certificate of a node", async () => {
  const server = await startServer();
  onTestFinished(() => server.stop());
  const port = server.ports.rest;
  const path = "/api/v1/namespaces/kube-system/secrets";
  const statusAs = async (as: string): Promise<number> => (await sendTo(server.dir, port, path, { as })).status;
  expect(await Promise.all(["admin", "foreign", "node"].map(statusAs))).toEqual([200, 401, 403]);

  const first = readKeyPair(server.dir, "foreign");
  const second = readKeyPair(server.dir, "node");
  expect(await getAfterRenegotiation({ port, path, first, second })).toContain("alert protocol version");
});
