import { readFileSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import { type Server, createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import type { TLSSocket } from "node:tls";
import { readKeyPair } from "@trireme/pki";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { type AgentFixture, serviceAt, startAgent } from "../../../testing/agent-fixture.ts";
import {
  KEEP_ALIVE,
  type Answer,
  type SendOptions,
  type ServerFixture,
  sendTo,
  startServer,
} from "../../../testing/server-fixture.ts";

// Goal: an APIService with a Service works as in Kubernetes. Method: an HTTPS server behind a Service, which trusts the
// user identity that the apiserver forwards.

const GROUP = "/apis/custom.metrics.k8s.io";
const API = `${GROUP}/v1beta1`;
const METRIC = `${API}/namespaces/default/pods/*/requests`;
const SERVICES = "/apis/apiregistration.k8s.io/v1/apiservices";

const eventually = (check: () => Promise<void>): Promise<void> => vi.waitFor(check, 20_000);

let server: ServerFixture;
let agent: AgentFixture;
let other: Server;
let isHealthy = true;
let received: IncomingMessage[] = [];

const send = (path: string, options?: SendOptions): Promise<Answer> =>
  sendTo(server.dir, server.ports.rest, path, { agent: KEEP_ALIVE, ...options });

function answer(request: IncomingMessage, response: ServerResponse): void {
  const isTrusted = (request.socket as TLSSocket).authorized;
  const user = (request.socket as TLSSocket).getPeerCertificate().subject?.CN;
  response.setHeader("content-type", "application/json");
  if (!isTrusted || user !== "system:trireme-aggregator" || !isHealthy) response.statusCode = 500;
  if (request.url === API) {
    const resources = [{ name: "pods/requests", namespaced: true, kind: "MetricValueList", verbs: ["get"] }];
    response.end(JSON.stringify({ kind: "APIResourceList", groupVersion: "custom.metrics.k8s.io/v1beta1", resources }));
    return;
  }
  received.push(request);
  response.end(JSON.stringify({ path: request.url }));
}

const condition = async (): Promise<object | undefined> => {
  const { status } = (await send(`${SERVICES}/v1beta1.custom.metrics.k8s.io`)).json as {
    status?: { conditions?: object[] };
  };
  return status?.conditions?.[0];
};

beforeAll(async () => {
  server = await startServer();
  agent = await startAgent(server.dir);
  await server.identity("adapter", { cn: "adapter", san: "adapter.default.svc" });
  const ca = readFileSync(join(server.dir, "ca.crt"));
  const tls = { ...readKeyPair(server.dir, "adapter"), ca, requestCert: true, rejectUnauthorized: false };
  other = createServer(tls, answer);
  await new Promise<void>((resolve) => other.listen(0, "127.0.0.1", resolve));
  await send("/api/v1/nodes", { method: "POST", body: agent.node });
  const spec = {
    group: "custom.metrics.k8s.io",
    version: "v1beta1",
    groupPriorityMinimum: 100,
    versionPriority: 100,
    service: { name: "adapter", namespace: "default" },
    caBundle: ca.toString("base64"),
  };
  const body = { metadata: { name: "v1beta1.custom.metrics.k8s.io" }, spec };
  expect(await send(SERVICES, { method: "POST", body })).toMatchObject({ status: 201 });
});
afterAll(async () => {
  agent.stop();
  other.close();
  await server.stop();
});

it("returns 503 until the Service exists, and reports it", async () => {
  expect(await send(METRIC)).toMatchObject({ status: 503, json: { reason: "ServiceUnavailable" } });
  const message = expect.stringContaining('service "adapter" not found');
  await eventually(async () =>
    expect(await condition()).toMatchObject({ status: "False", reason: "ServiceNotFound", message }),
  );
  const { port } = other.address() as AddressInfo;
  for (const [path, body] of serviceAt("adapter", port)) await send(path, { method: "POST", body });
  await eventually(async () => expect(await condition()).toMatchObject({ status: "True", reason: "Passed" }));
});

it("forwards authorized requests with the user's name, and without its credentials", async () => {
  received = [];
  const headers = { "x-remote-user": "someone", authorization: "" };
  expect(await send(`${METRIC}?a=b`, { headers })).toMatchObject({ status: 200, json: { path: `${METRIC}?a=b` } });
  expect(received[0]!.headers).toMatchObject({
    "x-remote-user": "admin",
    "x-remote-group": "system:masters, system:authenticated",
  });
  expect(received[0]!.headers).not.toHaveProperty("authorization");
  const refused = await send(METRIC, { as: "scheduler" });
  expect(refused).toMatchObject({ status: 403 });
  expect(refused.json["message"]).toContain('cannot get resource "pods/requests" in API group "custom.metrics.k8s.io"');
  expect(received).toHaveLength(1);
});

it("frames a body whose length is named in Connection, so that it is not read as another request", async () => {
  received = [];
  const body = Buffer.from(`GET ${METRIC} HTTP/1.1\r\nhost: a\r\nx-remote-user: someone\r\n\r\n`);
  await send(METRIC, { body, headers: { connection: "content-length", "content-length": String(body.length) } });
  expect(received.map(({ headers }) => headers["content-length"])).toEqual([String(body.length)]);
});

it("publishes its resources while the server responds", async () => {
  const accept = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
  const versionOf = async (): Promise<unknown> => {
    const { items } = (await send("/apis", { headers: { accept } })).json as {
      items: { metadata: { name: string }; versions: object[] }[];
    };
    return items.find(({ metadata }) => metadata.name === "custom.metrics.k8s.io")?.versions[0];
  };
  expect(await versionOf()).toMatchObject({ freshness: "Current", resources: [{ resource: "pods" }] });
  expect((await send(GROUP)).json).toMatchObject({ kind: "APIGroup", versions: [{ version: "v1beta1" }] });
  expect((await send(API)).json).toMatchObject({ kind: "APIResourceList" });
  expect((await send("/openapi/v3")).json["paths"]).toHaveProperty(API.slice(1));
  expect((await send(`/openapi/v3${API}`)).json).toEqual({ path: `/openapi/v3${API}` });
  isHealthy = false;
  const name = "v1beta1.custom.metrics.k8s.io";
  await send(`${SERVICES}/${name}`, {
    method: "PATCH",
    body: { spec: { versionPriority: 99 } },
    headers: { "content-type": "application/merge-patch+json" },
  });
  await eventually(async () => expect(await versionOf()).toMatchObject({ freshness: "Stale" }));
  await send(`${SERVICES}/${name}`, { method: "DELETE" });
  await eventually(async () => expect(await versionOf()).toBeUndefined());
  expect(await send(METRIC)).toMatchObject({ status: 404 });
});

it("cannot replace built-in groups", async () => {
  const spec = { group: "apps", version: "v9", groupPriorityMinimum: 1, versionPriority: 1 };
  const body = { metadata: { name: "v9.apps" }, spec: { ...spec, service: { name: "a", namespace: "default" } } };
  const refused = await send(SERVICES, { method: "POST", body });
  expect(refused).toMatchObject({ status: 422 });
  expect(refused.json["message"]).toContain("the group is reserved for built-in resources");
});
