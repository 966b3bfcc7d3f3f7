import { readFileSync } from "node:fs";
import { get } from "node:https";
import { issue, readCa, readKeyPair, sharedFolderOf, writeKeyPair } from "@trireme/pki";
import { expect, it, onTestFinished } from "vitest";
import { type SendOptions, sendTo, startServer } from "../../testing/server-fixture.ts";

const RECORDS = "/api/v1/namespaces/kube-system/configmaps";

it("rejects the certificates of a removed server, and closes its connections", async () => {
  const { dir, ports, stop } = await startServer();
  onTestFinished(stop);
  const send = (path: string, options?: SendOptions) => sendTo(dir, ports.rest, path, options);
  for (const name of ["s1", "s2"]) {
    const metadata = { name: `trireme-host-${name}`, labels: { "trireme.io/host": "server" } };
    await send(RECORDS, {
      method: "POST",
      body: { metadata, data: { role: "server", address: "127.0.0.1", hostId: name } },
    });
  }
  const ca = readCa(sharedFolderOf(dir), "ca");
  writeKeyPair(dir, "peer", await issue({ ca, cn: "system:apiserver:s2", o: "system:apiservers", client: true }));
  writeKeyPair(dir, "worker", await issue({ ca, cn: "system:kube-scheduler", ou: "s2", client: true }));
  const doors = [
    ["peer", "/trireme/v1/sealing/ring"],
    ["peer", "/trireme/v1/token-keys/ring"],
    ["worker", "/api/v1/pods"],
    ["apiserver-client", "/trireme/v1/sealing/ring"],
    ["scheduler", "/api/v1/pods"],
  ] as const;
  const knock = () =>
    Promise.all(
      doors.map(([as, path]) =>
        send(path, { as })
          .then(({ status }) => status)
          .catch(() => "closed"),
      ),
    );
  expect(await knock()).toEqual([200, 200, 200, 200, 200]);
  const tls = { ca: readFileSync(`${dir}/ca.crt`), ...readKeyPair(dir, "worker") };
  const watch = get(`https://127.0.0.1:${ports.rest}/api/v1/pods?watch=1`, tls).on("error", () => {});
  const ended = new Promise((resolve) => watch.on("close", resolve));
  await new Promise((resolve) => watch.on("response", (response) => resolve(response.on("error", () => {}).resume())));
  await send(`${RECORDS}/trireme-host-s2`, { method: "DELETE" });
  await expect.poll(knock).toEqual(["closed", "closed", "closed", 200, 200]);
  await ended;
});
