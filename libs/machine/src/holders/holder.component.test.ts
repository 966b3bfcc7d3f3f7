import { once } from "node:events";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { reasonOf } from "@trireme/base";
import { createCa, issue } from "@trireme/pki";
import { afterAll, expect, it } from "vitest";
import { Holder } from "./holder.ts";
import { SessionKeys } from "./session-keys.ts";

const host = "127.0.0.1";
const ca = await createCa("test");
/** The server responds once it has been probed this many times. */
let probes = 0;
const server = createServer(await issue({ ca, cn: "holder", sans: [host], server: true }), (_, response) => {
  let left = probes;
  server.on("connection", () => (left -= 1) === 0 && response.end("[]"));
});
await once(server.listen(0, host), "listening");
const holder = new Holder("a", { host, port: (server.address() as AddressInfo).port, ca: ca.cert }, 50);
afterAll(() => void server.close());

it("waits for a slow agent while its machine responds", async () => {
  probes = 5;
  expect(await holder.repositories()).toEqual([]);
});

it("fails after a long time without data", async () => {
  probes = Infinity;
  await expect(holder.repositories()).rejects.toThrow("it has not responded for");
});

it("ends the request for a key when the caller aborts", async () => {
  probes = Infinity;
  const held = { path: "shop/db/uid", password: "secret", cacheDir: "/nonexistent", sessionKeys: new SessionKeys() };
  const signal = AbortSignal.timeout(20);
  const error = await holder.read({ ...held, signal }, async () => {}).catch((thrown: unknown) => thrown);
  expect(error).toBe(signal.reason);
});

it("reports an agent that stops within a response as unavailable", async () => {
  server.once("request", (_, response) => response.write("[", () => response.destroy()));
  expect(await holder.repositories().catch(reasonOf)).toBe("HolderUnavailable");
});

it("reports a stopped agent as unavailable", async () => {
  server.close();
  expect(await holder.repositories().catch(reasonOf)).toBe("HolderUnavailable");
});
