import { once } from "node:events";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { createCa, fingerprintOf, issue } from "@trireme/pki";
import { expect, it, onTestFinished } from "vitest";
import { pinCa } from "./pinned.ts";

it("trusts only the pinned certificate of a bundle", async () => {
  const [own, foreign] = await Promise.all([createCa("own"), createCa("foreign")]);
  const pair = await issue({ ca: foreign, cn: "kube-apiserver", server: true });
  const server = createServer(pair, (_, response) => response.end(own.cert + foreign.cert)).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const url = new URL(`https://127.0.0.1:${(server.address() as AddressInfo).port}`);
  expect(await pinCa(url, fingerprintOf(own.cert))).toBe(own.cert);
  await expect(pinCa(url, "0".repeat(64))).rejects.toThrow("CA hash mismatch");
});
