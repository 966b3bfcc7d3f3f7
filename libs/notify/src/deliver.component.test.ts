/** Goal: each service gets its format, and a project reaches no closed address. Method: a server on loopback. */
import { once } from "node:events";
import { type Server, type ServerResponse, createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { networkInterfaces } from "node:os";
import { text } from "node:stream/consumers";
import { parseDestination } from "@trireme/contracts";
import { afterEach, beforeEach, expect, it } from "vitest";
import { classify } from "./addresses.ts";
import { type DeliverOptions, deliver } from "./deliver.ts";
import { letterOf } from "./letter.ts";

const since = "2026-11-22T10:00:00Z";
const summary = "``` @everyone <!channel> <https://example.com|x>\r\nBcc: a@example.com\u202E";
const LETTER = letterOf(
  { type: "firing", groups: [[{ namespace: "blog", id: "a", type: "Any", severity: "Critical", since, summary }]] },
  { cluster: "prod", namespace: "blog", name: "ops" },
  Date.parse(since),
);

let server: Server;
let port: number;
let connections: number;
let requests: { url: string; body: string; authorization: string | undefined }[];
let respond: (response: ServerResponse) => void;

beforeEach(async () => {
  requests = [];
  connections = 0;
  respond = (response) => response.end();
  server = createServer(async (request, response) => {
    requests.push({ url: request.url!, body: await text(request), authorization: request.headers.authorization });
    respond(response);
  }).on("connection", () => connections++);
  await once(server.listen(0, "127.0.0.1"), "listening");
  port = (server.address() as AddressInfo).port;
});
afterEach(() => server.close().closeAllConnections());

const send = (url: string, options: Partial<DeliverOptions> = {}) =>
  deliver(parseDestination(url.replace("HOST", `127.0.0.1:${port}`)), LETTER, {
    signal: new AbortController().signal,
    ...options,
  });

async function bodyFor(url: string) {
  expect(await send(url)).toBeUndefined();
  return JSON.parse(requests.at(-1)!.body);
}

it("keeps a tenant's text from becoming a mention, markup or a header", async () => {
  expect(LETTER.title).not.toMatch(/[\r\n\u202E]/);
  expect((await bodyFor("slack+http://HOST/")).text).toMatch(/^```\n''' @\u200Beveryone &lt;!channel&gt;[^`<>]*```$/);
  expect(await bodyFor("discord+http://HOST/")).toEqual({
    content: expect.stringMatching(/^```\n''' @\u200Beveryone[^`]*```$/),
    allowed_mentions: { parse: [] },
  });
  expect(await bodyFor("telegram+http://HOST/bot1:a/sendMessage?chat_id=-5")).toEqual({
    chat_id: "-5",
    text: LETTER.text,
    entities: [{ type: "pre", offset: 0, length: LETTER.text.length }],
  });
  await send("ntfy+http://:token@HOST/topic");
  expect(requests.at(-1)).toEqual({
    url: `/topic?${new URLSearchParams({ title: LETTER.title, priority: "high" })}`,
    body: LETTER.text,
    authorization: `Basic ${btoa(":token")}`,
  });
});

it("follows no redirect, and does not wait for or show a body", async () => {
  respond = (response) => response.writeHead(307, { location: "/other" }).write("s3cret");
  expect(await send("http://HOST/")).toBe(
    "the destination responded with HTTP status 307, and redirects are not followed",
  );
  expect(requests).toHaveLength(1);
});

it("returns when the signal aborts", async () => {
  respond = () => undefined;
  for (const url of ["http://HOST/", "smtp://HOST?to=a@example.com"])
    expect(await send(url, { signal: AbortSignal.timeout(200) })).toContain("no response");
});

it("connects to no address of this machine for a project, whatever is allowed", async () => {
  const restriction = () => ({ own: [], allowed: ["0.0.0.0/0", "::/0"] });
  const local = Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address));
  const answers = [[], ["192.0.2.1", "127.0.0.1"], ...local.map((address) => [address])];
  for (const scheme of ["http", "smtp"]) {
    const urlOf = (host: string): string => `${scheme}://${host}:${port}?to=a@example.com`;
    for (const host of ["127.0.0.1", "[::ffff:127.0.0.1]", "0.0.0.0"])
      expect(await send(urlOf(host), { restriction })).toContain("no public address");
    for (const answer of answers)
      expect(await send(urlOf("a.test"), { restriction, resolve: async () => answer })).toContain("no public address");
  }
  expect(connections).toBe(0);
});

it.each([
  ["public", ["93.184.215.14", "2606:4700::1111"]],
  ["allowed", ["10.1.2.3", "fd12::1"]],
  ["forbidden", ["10.96.0.1", "10.0.0.11", "203.0.113.9", "2a01::9", "192.168.1.1", "172.17.0.1", "100.64.0.1"]],
  ["forbidden", ["127.9.9.9", "0.0.0.0", "169.254.169.254", "168.63.129.16", "224.0.0.1", "255.255.255.255"]],
  ["forbidden", ["::", "::1", "fe80::1", "ff02::1", "fc00::1", "fd00:ec2::254"]],
  ["forbidden", ["::ffff:10.1.2.3", "::7f00:1", "64:ff9b::a9fe:a9fe", "64:ff9b:1::1", "2002:7f00:1::", "2001:0:1::1"]],
])("classifies as %s: %j", (expected, addresses) => {
  const own = ["10.96.0.0/16", "10.0.0.11", "203.0.113.9", "2a01::9", "node1"];
  for (const address of addresses)
    expect(classify(address, { own, allowed: ["10.0.0.0/8", "fd00::/8"] })).toBe(expected);
});
