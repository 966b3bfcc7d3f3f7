import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { type Server, createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createCa, issue } from "@trireme/pki";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { withConfigured } from "./app.ts";
import { HealthChecker } from "./health.ts";

const dir = mkdtempSync(join(tmpdir(), "trireme-health-"));
const caFile = join(dir, "ca.crt");
/** Status code served on 127.0.0.1, or "none" to hang. The other address is always ready. */
let mode: number | "none" = 503;
let server: Server;
let port = 0;

beforeAll(async () => {
  const ca = await createCa("health CA");
  const pair = await issue({ ca, cn: "server", sans: ["127.0.0.1", "127.0.0.2"], server: true });
  writeFileSync(caFile, ca.cert);
  server = createServer(pair, ({ socket }, response) => {
    if (socket.localAddress === "127.0.0.2") response.end("x");
    else if (mode !== "none") response.writeHead(mode).end("x");
  });
  await new Promise<void>((resolve) => void server.listen(0, "0.0.0.0", resolve));
  port = (server.address() as AddressInfo).port;
});

afterAll(() => {
  server.closeAllConnections();
  server.close();
  rmSync(dir, { recursive: true });
});

describe("HealthChecker", () => {
  it("removes a server that hangs from the rotation, resets its connections 10 s later, and adds it again", async () => {
    const reported: string[] = [];
    let wake = (): void => undefined;
    const next = (count: number): Promise<void> =>
      new Promise((resolve) => {
        wake = () => reported.length >= count && resolve();
        wake();
      });
    const report = (text: string): void => {
      reported.push(text);
      wake();
    };
    const watch = new HealthChecker({
      servers: [
        { name: "s", address: "127.0.0.1" },
        { name: "other", address: "127.0.0.2" },
      ],
      port,
      caFile,
      hasClients: () => true,
      hasSent: () => false,
      listener: {
        onChange: ({ name }, isIn) => name === "s" && report(isIn ? "in" : "out"),
        onUnresponsive: ({ name }) => report(`${name} hangs`),
      },
    });
    try {
      mode = 200;
      await next(1);
      expect(watch.isReady("s")).toBe(true);
      mode = "none";
      await next(2);
      const silentSince = performance.now();
      expect(watch.isReady("s")).toBe(false);
      await next(3);
      expect(performance.now() - silentSince).toBeGreaterThan(8_000);
      mode = 200;
      // The server returns to the rotation only after the hung request has been aborted.
      await next(4);
      mode = 503;
      await next(5);
      expect(reported).toEqual(["in", "out", "s hangs", "in", "out"]);
    } finally {
      watch.stop();
    }
  });

  it("pauses without clients, and does not trust results from before the pause", async () => {
    mode = 200;
    let hasClients = true;
    const watch = new HealthChecker({
      servers: [{ name: "s", address: "127.0.0.1" }],
      port,
      caFile,
      hasClients: () => hasClients,
      hasSent: () => false,
      idleAfterMs: 100,
      listener: { onChange: () => {}, onUnresponsive: () => {} },
    });
    const until = (isReady: boolean) => vi.waitUntil(() => watch.isReady("s") === isReady, 20_000);
    try {
      await until(true);
      hasClients = false;
      await until(false);
      mode = 503;
      hasClients = true;
      await watch.refresh();
      expect(watch.isReady("s")).toBe(false);
      mode = 200;
      await until(true);
    } finally {
      watch.stop();
    }
  });
});

describe("withConfigured", () => {
  const configured = [1, 2, 3].map((i) => ({ name: `server${i}`, address: `10.0.0.1${i}` }));
  it("keeps the names of configured servers, and adds those that joined later", () => {
    const later = { name: "server4", address: "10.0.0.14" };
    // A server list that lacks names or omits configured servers must not reset connections.
    expect(withConfigured([{ name: "10.0.0.11", address: "10.0.0.11" }], configured)).toEqual(configured);
    expect(withConfigured([...configured, later], configured)).toEqual([...configured, later]);
  });
});
