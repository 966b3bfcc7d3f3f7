import { readFileSync } from "node:fs";
import { request as httpsRequest } from "node:https";
import { join } from "node:path";
import { createMemoryHub, sampleCodec, sampleSubject } from "@trireme/bus";
import { readKeyPair } from "@trireme/pki";
import { afterAll, beforeAll, expect, it } from "vitest";
import { podNamed } from "../../testing/fixture.ts";
import { type ServerFixture, startServer } from "../../testing/server-fixture.ts";

const METRICS = "/apis/metrics.k8s.io/v1beta1";
const hub = createMemoryHub();

let server: ServerFixture;
beforeAll(async () => {
  server = await startServer(hub.connect());
});
afterAll(() => server.stop());

interface Answer {
  readonly status: number;
  readonly json: { readonly kind: string; readonly items: readonly unknown[] };
}

function send(path: string, method = "GET", body?: unknown, as = "admin"): Promise<Answer> {
  const options = {
    host: "127.0.0.1",
    port: server.ports.rest,
    path,
    method,
    agent: false,
    ca: readFileSync(join(server.dir, "ca.crt")),
    ...readKeyPair(server.dir, as),
    headers: body === undefined ? {} : { "content-type": "application/json" },
  };
  return new Promise((resolve, reject) => {
    const request = httpsRequest(options, (response) => {
      let text = "";
      response.on("data", (piece) => (text += piece));
      response.on("end", () => resolve({ status: response.statusCode ?? 0, json: JSON.parse(text) as Answer["json"] }));
    });
    request.on("error", reject);
    request.end(body === undefined ? undefined : JSON.stringify(body));
  });
}

it("returns the usage of nodes and pods, reported by the pod's own node", async () => {
  const node = { apiVersion: "v1", kind: "Node", metadata: { name: "node1" } };
  expect((await send("/api/v1/nodes", "POST", node)).status).toBe(201);
  const pods = "/api/v1/namespaces/default/pods";
  for (const [name, on] of [
    ["a", "node1"],
    ["b", "node2"],
    ["c", ""],
  ] as const) {
    const pod = podNamed(name, { labels: { app: name }, ...(on === "" ? {} : { nodeName: on }) });
    expect((await send(pods, "POST", pod)).status).toBe(201);
  }
  const usage = { cpuMillis: 250, memoryBytes: 3 * 1024 * 1024 };
  const of = { ...usage, windowMs: 6000, containers: { c: usage } };
  const sample = {
    v: 1 as const,
    node: "node1",
    atMs: Date.parse("2026-11-22T12:00:00Z"),
    windowMs: 6000,
    ...usage,
    pods: { "default/a": of, "default/b": of, "default/c": of, "default/none": of },
  };
  const agent = hub.connect();
  agent.publish(sampleSubject("node1"), sampleCodec.encode(sample));
  await agent.flush();

  const { status, json } = await send(`${METRICS}/namespaces/default/pods`);
  expect(status).toBe(200);
  expect(json).toMatchObject({ kind: "PodMetricsList", apiVersion: "metrics.k8s.io/v1beta1" });
  expect(json.items).toMatchObject([
    {
      metadata: { name: "a", namespace: "default", labels: { app: "a" } },
      timestamp: "2026-11-22T12:00:00Z",
      window: "6s",
      containers: [{ name: "c", usage: { cpu: "250m", memory: "3072Ki" } }],
    },
  ]);
  expect((await send(`${METRICS}/pods?labelSelector=app%3Db`)).json.items).toEqual([]);
  const nodes = await send(`${METRICS}/nodes`);
  expect(nodes.json.items).toMatchObject([{ metadata: { name: "node1" }, usage: { cpu: "250m" } }]);
  expect((await send(`${METRICS}/namespaces/default/pods/a`)).json.kind).toBe("PodMetrics");
  expect((await send(`${METRICS}/namespaces/default/pods/b`)).status).toBe(404);
});

it("is read-only and requires authorization", async () => {
  expect((await send(`${METRICS}/namespaces/default/pods`, "POST", {})).status).toBe(405);
  expect((await send(`${METRICS}/namespaces/default/pods/a`, "DELETE")).status).toBe(405);
  expect((await send(`${METRICS}/pods?watch=1`)).status).toBe(405);
  expect((await send(`${METRICS}/pods`, "GET", undefined, "node")).status).toBe(403);
});

it("computes component statuses from the Leases of the leaders", async () => {
  for (const [name, year] of [
    ["trireme-scheduler", 2999],
    ["trireme-controllers", 2000],
  ]) {
    const spec = { holderIdentity: "s1", leaseDurationSeconds: 15, renewTime: `${year}-01-01T00:00:00.000000Z` };
    await send("/apis/coordination.k8s.io/v1/namespaces/kube-system/leases", "POST", { metadata: { name }, spec });
  }
  expect((await send("/api/v1/componentstatuses")).json.items).toMatchObject([
    { metadata: { name: "controller-manager" }, conditions: [{ type: "Healthy", status: "False" }] },
    { metadata: { name: "etcd-0" }, conditions: [{ status: "True" }] },
    { metadata: { name: "scheduler" }, conditions: [{ status: "True" }] },
  ]);
  expect((await send("/api/v1/componentstatuses/scheduler")).json).toHaveProperty("metadata.name", "scheduler");
  expect((await send("/api/v1/componentstatuses/other")).status).toBe(404);
});
