import { once } from "node:events";
import { type ServerResponse, createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { sleep } from "@trireme/base";
import { expect, it, onTestFinished } from "vitest";
import { Visitor } from "./traffic.ts";

type Respond = (response: ServerResponse) => unknown;

const serve: Respond = (response) => response.end("ok");
const OUTAGE_MS = 200;
const TIMELINE = { note: () => undefined, failure: (message: string) => new Error(message) };

/** Returns a visitor of a site whose behavior the test can replace. */
async function visit(respond: Respond, timeoutMs = 20_000) {
  const site = { respond };
  const server = createServer((_, response) => void site.respond(response)).listen(0, "127.0.0.1");
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  const visitor = new Visitor("web", Promise.resolve({ url }), { intervalMs: 10, timeoutMs, recoveryMs: 50 }, TIMELINE);
  const until = (error: string | undefined) => {
    const since = performance.now();
    return expect
      .poll(() => visitor.obstacleSince(since), { interval: 5 })
      .toBe(error && `requests to web fail: ${error}`);
  };
  return { site, visitor, until };
}

it.each([true, false])("measures an outage, also if it lasts until the stop: %s", async (lasts) => {
  const { site, visitor, until } = await visit(serve);
  await until(undefined);
  site.respond = (response) => response.writeHead(502).end();
  await until("status 502");
  await sleep(OUTAGE_MS);
  if (!lasts) site.respond = serve;
  await until(lasts ? "status 502" : undefined);
  const report = await visitor.stop();
  expect(report).toMatchObject({ endedInOutage: lasts, errors: { "status 502": report.failed } });
  expect(report.longestOutageMs).toBeGreaterThanOrEqual(OUTAGE_MS);
  expect(report.longestOutageMs).toBeLessThan(Infinity);
  expect(await visitor.stop()).toEqual(report);
});

it.each<[string, Respond]>([
  ["status 403", (response) => response.writeHead(403).end()],
  ["timeout", () => undefined],
])("reports one outage while every other request fails with %s", async (error, fail) => {
  let count = 0;
  const { site, visitor } = await visit((response) => (count++ % 2 === 0 ? serve : fail)(response), 1_000);
  const startedAt = performance.now();
  await expect(visitor.waitUntilServed({ timeoutMs: 2_000 })).rejects.toThrow("requests to web fail");
  const brokenMs = performance.now() - startedAt;
  site.respond = serve;
  await visitor.waitUntilServed();
  const report = await visitor.stop();
  expect(report).toMatchObject({ endedInOutage: false, errors: { [error]: expect.any(Number) } });
  expect(report.longestOutageMs).toBeGreaterThan(brokenMs / 2);
});

it("counts the time in which requests hang, although they succeed after the stop", async () => {
  const { site, visitor, until } = await visit(serve);
  await until(undefined);
  const released = Promise.withResolvers<void>();
  site.respond = (response) => released.promise.then(() => serve(response));
  await sleep(2 * OUTAGE_MS);
  const stopped = visitor.stop();
  released.resolve();
  expect((await stopped).failed).toBe(0);
  expect((await stopped).longestOutageMs).toBeGreaterThanOrEqual(OUTAGE_MS);
});

it.each<[string, Respond]>([
  ["no response", () => undefined],
  ["an unfinished body", (response) => response.write("part")],
  ["a truncated body", (response) => response.write("part", () => response.destroy())],
])("reports an endless outage for %s, even after an immediate stop", async (_, respond) => {
  const { visitor } = await visit(respond, 100);
  expect(await visitor.stop()).toMatchObject({ sent: 1, failed: 1, longestOutageMs: Infinity, endedInOutage: true });
});

it("rejects instead of reporting no outage if it could send nothing", async () => {
  const visitor = new Visitor("web", Promise.reject(new Error("no port")), {}, TIMELINE);
  await expect.poll(() => visitor.obstacleSince(performance.now())).toContain("no port");
  await expect(visitor.stop()).rejects.toThrow("no port");
});
