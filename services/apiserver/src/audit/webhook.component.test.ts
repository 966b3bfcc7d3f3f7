import { once } from "node:events";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { ManualClock } from "@trireme/base";
import { createCa, issue } from "@trireme/pki";
import { silentLogger as log } from "@trireme/telemetry";
import { expect, it, onTestFinished, vi } from "vitest";
import { AuditWebhook, type WebhookParts } from "./webhook.ts";

it("sends batches with its credentials, retries a failure, and skips a rejected batch", async () => {
  const ca = await createCa("receiver");
  const pair = await issue({ ca, cn: "receiver", sans: ["127.0.0.1"], server: true, client: true });
  const received: unknown[] = [];
  const statuses = [503, 204, 400, 200];
  const server = createServer({ ...pair, ca: ca.cert, requestCert: true }, (request, response) => {
    void json(request).then((body) => {
      received.push([request.headers.authorization, body]);
      response.writeHead(statuses.shift()!).end();
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const values = { url, token: "t\n", "ca.crt": ca.cert, "tls.crt": pair.cert, "tls.key": pair.key };
  const data = Object.fromEntries(Object.entries(values).map(([key, value]) => [key, btoa(value)]));
  const cache = { synced: true, of: () => ({ get: () => ({ object: { data } }) }) } as unknown as WebhookParts["cache"];
  const clock = new ManualClock();
  const webhook = new AuditWebhook({ cache, onDropped: () => {}, clock, log });
  for (const [i, bytes] of [1, 1, 600_000, 600_000].entries())
    webhook.add({ share: "a", text: `${i}`, bytes, time: 1 });
  for (const status of [503, 400]) {
    clock.advance(5000);
    await vi.waitFor(() => expect(webhook.problems(0)[0]).toContain(`status ${status}`), { timeout: 20_000 });
  }
  await webhook.close();
  const list = { kind: "EventList", apiVersion: "audit.k8s.io/v1", metadata: {} };
  expect(received).toEqual([[0, 1], [0, 1], [2], [3]].map((items) => ["Bearer t", { ...list, items }]));
  expect([webhook.problems(0), webhook.problems(2)]).toEqual([[expect.stringContaining("dropped")], []]);
});
