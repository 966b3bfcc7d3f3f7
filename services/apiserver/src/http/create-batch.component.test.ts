import { readFileSync } from "node:fs";
import { join } from "node:path";
import { EVENTS, type Event } from "@trireme/api";
import { errorFrom } from "@trireme/base";
import { BATCH_MEDIA_TYPE, MAX_BATCH_ITEMS, createApiClient } from "@trireme/client";
import { InFlightLimits } from "@trireme/overload";
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from "vitest";
import { type ServerFixture, sendTo, startServer } from "../../testing/server-fixture.ts";

let server: ServerFixture;
beforeAll(async () => {
  server = await startServer();
});
afterAll(() => server.stop());

const read = (file: string): Buffer => readFileSync(join(server.dir, file));
const post = (as: string, resource: string, body: unknown) =>
  sendTo(server.dir, server.ports.rest, `/api/v1/namespaces/default/${resource}`, {
    as,
    method: "POST",
    body,
    headers: { "content-type": BATCH_MEDIA_TYPE },
  });

/** Creates Events concurrently. Returns the name or the error code of each. */
function createAll(
  as: string,
  names: readonly string[],
  fence = (): string | undefined => undefined,
): Promise<string[]> {
  const tls = { ca: read("ca.crt"), cert: read(`${as}.crt`), key: read(`${as}.key`) };
  const client = createApiClient({
    servers: [`127.0.0.1:${server.ports.rest}`],
    tls,
    userAgent: as,
    batches: true,
    fence,
  });
  onTestFinished(() => client.close());
  const involvedObject = { kind: "Pod", namespace: "default", name: "web" };
  const created = names.map((name) =>
    client.resource<Event>(EVENTS, "default").create({ metadata: { name }, involvedObject }),
  );
  return Promise.all(
    created.map((one) =>
      one.then(
        ({ metadata }) => metadata.name,
        (thrown) => errorFrom(thrown).code,
      ),
    ),
  );
}

it("creates objects in few requests, with a result and a count in the metrics for each", async () => {
  const admit = vi.spyOn(InFlightLimits.prototype, "admit");
  onTestFinished(() => admit.mockRestore());
  const names = Array.from({ length: MAX_BATCH_ITEMS }, (_, i) => `e${i}`);
  expect(await createAll("scheduler", ["a", "a", "", ...names])).toEqual(["a", "AlreadyExists", "Invalid", ...names]);
  expect(admit.mock.calls.filter(([, seat]) => seat === "receiving")).toHaveLength(2);
  const { text } = await sendTo(server.dir, server.ports.rest, "/metrics");
  const counts = text.matchAll(/^apiserver_request_total.*"POST".*"events".*code="(\d+)".* (\d+)$/gm);
  expect(Object.fromEntries(Array.from(counts, ([, code, count]) => [code, Number(count)]))).toEqual({
    201: MAX_BATCH_ITEMS + 1,
    409: 1,
    422: 1,
  });
});

it("sends the fence of the term in which the objects were created", async () => {
  let fence: string | undefined = "scheduler=12345";
  const results = createAll("scheduler", ["f1", "f2"], () => fence);
  fence = undefined;
  expect(await results).toEqual(["Fenced", "Fenced"]);
});

it("falls back to single requests if the server rejects batches, as it does for users", async () => {
  expect((await post("admin", "events", [])).status).toBe(415);
  expect(await createAll("admin", ["u1", "u2"])).toEqual(["u1", "u2"]);
});

it("authorizes and limits a batch", async () => {
  expect((await post("scheduler", "secrets", [{ metadata: { name: "s" } }])).status).toBe(403);
  for (const body of [{}, Array.from({ length: MAX_BATCH_ITEMS + 1 }, () => ({}))]) {
    expect((await post("scheduler", "events", body)).status).toBe(400);
  }
});

it("takes a seat for each object", async () => {
  const admit = vi.spyOn(InFlightLimits.prototype, "admit");
  onTestFinished(() => admit.mockRestore());
  expect(await createAll("scheduler", ["s1", "s2", "s3"])).toEqual(["s1", "s2", "s3"]);
  expect(admit.mock.calls.reduce((sum, [, seat, count = 1]) => sum + (seat === "mutating" ? count : 0), 0)).toBe(3);
});

it("admits and audits each object", async () => {
  const path = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases";
  const body = ["node1", "node2"].map((name) => ({ metadata: { name } }));
  const headers = { "content-type": BATCH_MEDIA_TYPE };
  const { text } = await sendTo(server.dir, server.ports.rest, path, { as: "node", method: "POST", body, headers });
  expect(
    text
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line) as object),
  ).toMatchObject([{ kind: "Lease" }, { reason: "Forbidden" }]);
  await expect.poll(() => server.auditFiles()).toMatch(/"name":"node2".*"code":403/);
});
