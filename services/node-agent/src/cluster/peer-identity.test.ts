import { ManualClock } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { silentLogger } from "@trireme/telemetry";
import { expect, it } from "vitest";
import { PeerIdentity } from "./peer-identity.ts";

it("is synced only once it trusts other nodes, although no server responds at first", async () => {
  const responses = [503, 200].map((status) => ({ status, body: Buffer.from("nodes") }));
  const client = { raw: async () => responses.shift() } as unknown as ApiClient;
  const clock = new ManualClock();
  const pem = Buffer.from("servers,");
  const identity = { ca: pem, cert: pem, key: pem, onChange: () => () => undefined };
  const peers = new PeerIdentity({ identity, client, clock, log: silentLogger });
  const trusted = peers.synced.then(() => String(peers.ca));
  peers.start();
  await new Promise((resolve) => setImmediate(resolve));
  clock.advance(5_000);
  expect(await trusted).toBe("servers,nodes");
});
