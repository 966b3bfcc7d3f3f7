import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { pipeline } from "node:stream";
import { sleep } from "@trireme/base";
import { createRequest, createSigningKey, servingPair } from "@trireme/pki";
import { type Pebble, startPebble } from "@trireme/fixtures";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { AcmeClient } from "./client.ts";

let pebble: Pebble;
beforeAll(async () => {
  pebble = await startPebble("127.0.0.1");
});
afterAll(() => pebble?.stop());

const clientOf = async ({ ca, directory }: Pick<Pebble, "ca" | "directory">, env = {}) =>
  new AcmeClient({ directory, ca, email: "admin@shop.example", key: await createSigningKey(), env, sleep });

it("orders certificates with one account", async () => {
  const client = await clientOf(pebble);
  for (const hosts of [["a.shop.example", "b.shop.example"], ["c.shop.example"]]) {
    const key = await createSigningKey();
    const chain = await client.issue(hosts, await createRequest({ cn: hosts[0]!, sans: hosts }, key));
    expect(servingPair(chain, key)).toBeDefined();
    expect(new X509Certificate(chain).subjectAltName).toBe(hosts.map((host) => `DNS:${host}`).join(", "));
  }
});

it("returns the issuer's reason for a rejection", async () => {
  const client = await clientOf(pebble);
  const request = await createRequest({ cn: "other.example", sans: ["other.example"] }, await createSigningKey());
  await expect(client.issue(["a.shop.example"], request)).rejects.toThrow(/127\.0\.0\.1:\d+: .*CSR/);
});

it("rejects an issuer with an unknown CA", async () => {
  const client = await clientOf({ directory: pebble.directory, ca: "" });
  await expect(client.issue(["a.shop.example"], "")).rejects.toThrow(/certificate/);
});

it.each([
  ["HTTPS_PROXY", "http://", "", true],
  ["https_proxy", "", "", true],
  ["HTTPS_PROXY", "http://", "a.example,127.0.0.1", false],
])("with %s=%sHOST and NO_PROXY=%s, connects through the proxy: %s", async (variable, scheme, NO_PROXY, isUsed) => {
  const tunnels = new Set<string | undefined>();
  const proxy = createServer().on("connect", ({ url }, socket) => {
    tunnels.add(url);
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    pipeline(socket, connect(Number(new URL(pebble.directory).port), "127.0.0.1"), socket, () => {});
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void proxy.close());
  const env = { [variable]: `${scheme}127.0.0.1:${(proxy.address() as AddressInfo).port}`, NO_PROXY };
  const hosts = ["proxy.shop.example"];
  const key = await createSigningKey();
  const chain = await (
    await clientOf(pebble, env)
  ).issue(hosts, await createRequest({ cn: hosts[0]!, sans: hosts }, key));
  expect(servingPair(chain, key)).toBeDefined();
  expect([...tunnels]).toEqual(isUsed ? [new URL(pebble.directory).host] : []);
});
