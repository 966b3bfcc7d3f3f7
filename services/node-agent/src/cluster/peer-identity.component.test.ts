import { get } from "node:https";
import { type KeyPair, createCa, issue } from "@trireme/pki";
import { MetricsServer, silentLogger } from "@trireme/telemetry";
import { getAfterRenegotiation } from "@trireme/fixtures";
import { expect, it, onTestFinished } from "vitest";
import { callerOf } from "./peer-identity.ts";

const APISERVER = { cn: "system:apiserver:s1", o: "system:apiservers", client: true };

it("does not accept a removed node that renegotiates with a forged certificate of an apiserver", async () => {
  const host = "127.0.0.1";
  const path = "/pods";
  const ca = await createCa("cluster");
  const server = new MetricsServer({
    tls: { ca: ca.cert, ...(await issue({ ca, cn: "system:node:node1", sans: [host], server: true })) },
    pages: new Map([[path, async () => "{}"]]),
    problems: () => [],
    authorize: async ({ socket }) => void callerOf(socket, { get: () => undefined }),
    log: silentLogger,
  });
  await server.listen(0, host);
  onTestFinished(() => server.close());
  const { port } = server;
  const statusWith = (pair: KeyPair): Promise<unknown> =>
    new Promise((resolve, reject) => {
      const options = { host, port, path, ca: ca.cert, ...pair, agent: false };
      get(options, (response) => resolve(response.resume().statusCode)).on("error", reject);
    });
  const apiserver = await issue({ ca, ...APISERVER });
  const node = await issue({ ca, cn: "system:node:node2", o: "system:nodes", client: true });
  const forged = await issue({ ca: await createCa("attacker"), ...APISERVER });
  expect(await Promise.all([apiserver, node, forged].map(statusWith))).toEqual([200, 403, 403]);

  expect(await getAfterRenegotiation({ port, path, first: node, second: forged })).toContain("alert protocol version");
});
