import { readFileSync } from "node:fs";
import { type ClientHttp2Session, connect } from "node:http2";
import { join } from "node:path";
import { readKeyPair } from "@trireme/pki";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { podNamed } from "../../testing/fixture.ts";
import { AccessControl } from "../pipeline/access-control.ts";
import {
  type Answer,
  type SendOptions,
  type ServerFixture,
  sendTo,
  startServer,
} from "../../testing/server-fixture.ts";

let server: ServerFixture;
let dir: string;
beforeAll(async () => {
  server = await startServer();
  dir = server.dir;
});
afterAll(() => server.stop());

const send = (path: string, options?: SendOptions): Promise<Answer> => sendTo(dir, server.ports.rest, path, options);

describe("authentication", () => {
  it("is only optional for health checks", async () => {
    expect((await send("/livez", { as: "" })).text).toBe("ok");
    expect((await send("/readyz", { as: "" })).status).toBe(200);
    for (const path of ["/api", "/version", "/metrics", "/api/v1/pods", "/readyz/store"]) {
      expect((await send(path, { as: "" })).json).toMatchObject({ code: 401, reason: "Unauthorized" });
    }
  });

  it("rejects certificates of another CA, also for health checks", async () => {
    const { json } = await send("/livez", { as: "foreign" });
    expect(json).toMatchObject({ code: 401 });
    expect(json["message"]).toContain("invalid client certificate");
    // The metrics port returns the same errors.
    for (const [as, status] of [
      ["foreign", 401],
      ["", 401],
      ["scheduler", 403],
      ["admin", 200],
    ] as const) {
      expect((await send("/metrics", { as, port: server.ports.metrics })).status, as).toBe(status);
    }
  });

  it("reports user, verb, resource and namespace of a forbidden request", async () => {
    const { json } = await send("/api/v1/namespaces/default/secrets", { as: "node" });
    expect(json).toMatchObject({
      code: 403,
      message:
        'secrets is forbidden: User "system:node:node1" cannot list resource "secrets" in API group "" in the namespace "default": No Object name found',
    });
    const other = { apiVersion: "v1", kind: "Node", metadata: { name: "node2" } };
    expect((await send("/api/v1/nodes", { as: "node", method: "POST", body: other })).status).toBe(403);
    const own = { apiVersion: "v1", kind: "Node", metadata: { name: "node1" } };
    expect((await send("/api/v1/nodes", { as: "node", method: "POST", body: own })).status).toBe(201);
  });
});

describe("access reviews", () => {
  const review = (group: string, resource: string, body: unknown, more: Partial<SendOptions> = {}) =>
    send(`/apis/${group}/v1/${resource}`, { method: "POST", body, ...more });
  const mayI = async (spec: unknown, more: Partial<SendOptions> = {}) =>
    (await review("authorization.k8s.io", "selfsubjectaccessreviews", { spec }, more)).json["status"];
  const pods = (verb: string) => ({ resourceAttributes: { verb, resource: "pods", namespace: "default" } });

  it("return the user's own identity and access", async () => {
    const { status, json } = await review("authentication.k8s.io", "selfsubjectreviews", {}, { as: "node" });
    expect(status).toBe(201);
    expect(json["status"]).toEqual({
      userInfo: { username: "system:node:node1", groups: ["system:nodes", "system:authenticated"] },
    });
    expect(await mayI(pods("get"), { as: "node" })).toEqual({ allowed: true });
    expect(await mayI(pods("create"), { as: "node" })).toEqual({ allowed: false });
    expect(await mayI(pods("create"))).toEqual({ allowed: true });
    const metrics = { nonResourceAttributes: { verb: "get", path: "/metrics" } };
    expect(await mayI(metrics, { as: "node" })).toEqual({ allowed: false });
    expect(await mayI(metrics)).toEqual({ allowed: true });
    expect((await review("authorization.k8s.io", "selfsubjectaccessreviews", { spec: {} })).json).toMatchObject({
      code: 422,
      reason: "Invalid",
    });
    expect((await send("/apis/authorization.k8s.io/v1/selfsubjectaccessreviews")).status).toBe(405);
  });

  it("list the rules of a namespace", async () => {
    const rules = async (namespace: string) =>
      (await review("authorization.k8s.io", "selfsubjectrulesreviews", { spec: { namespace } }, { as: "node" })).json[
        "status"
      ] as { resourceRules: unknown[]; nonResourceRules: unknown[]; incomplete: boolean };
    const { resourceRules, nonResourceRules, incomplete } = await rules("default");
    const reviews = ["selfsubjectaccessreviews", "selfsubjectrulesreviews"];
    expect(resourceRules).toContainEqual({
      verbs: ["create"],
      apiGroups: ["authorization.k8s.io"],
      resources: reviews,
    });
    expect(nonResourceRules).toContainEqual({
      verbs: ["get"],
      nonResourceURLs: expect.arrayContaining(["/openapi/*"]) as unknown,
    });
    // A node's rule list is incomplete, since its permissions depend on its pods.
    expect(incomplete).toBe(true);
  });

  it("support impersonation by authorized users", async () => {
    const jane = { "impersonate-user": "jane" };
    expect(await mayI(pods("get"), { headers: jane })).toEqual({ allowed: false });
    const { json } = await send("/api/v1/namespaces/default/pods", { headers: jane });
    expect(json).toMatchObject({ code: 403, message: expect.stringContaining('User "jane" cannot list') });
    const nodes = { "impersonate-user": "system:node:node1", "impersonate-group": "system:nodes" };
    expect(await mayI(pods("get"), { headers: nodes })).toEqual({ allowed: true });
    expect((await send("/api/v1/pods", { as: "node", headers: { "impersonate-user": "admin" } })).json).toMatchObject({
      code: 403,
      message: expect.stringContaining('User "system:node:node1" cannot impersonate resource "users"'),
    });
    expect((await send("/api/v1/pods", { headers: { "impersonate-group": "x" } })).status).toBe(400);
  });

  it("support impersonation of extra, except for that of node certificates", async () => {
    const whoAmI = (key: string) =>
      review(
        "authentication.k8s.io",
        "selfsubjectreviews",
        {},
        { headers: { "impersonate-user": "jane", [`impersonate-extra-${key}`]: "a" } },
      );
    expect((await whoAmI("example.com%2Fscopes")).json["status"]).toMatchObject({
      userInfo: { extra: { "example.com/scopes": ["a"] } },
    });
    expect((await whoAmI("trireme.io%2Fhost-id")).status).toBe(400);
  });
});

it("authorizes each request once", async () => {
  const authorize = vi.spyOn(AccessControl.prototype, "authorize");
  const path = "/api/v1/namespaces/default/configmaps";
  const patch = { "content-type": "application/merge-patch+json" };
  for (const [url, options] of [
    [path, { method: "POST", body: { metadata: { name: "once" } } }],
    [`${path}/once`, {}],
    [path, {}],
    [`${path}/once`, { method: "PATCH", body: { data: { a: "b" } }, headers: patch }],
    [`${path}/once`, { method: "DELETE" }],
  ] as const) {
    authorize.mockClear();
    expect((await send(url, options)).status).toBeLessThan(300);
    // Filter by user, because the server's background tasks also go through the pipeline.
    expect(authorize.mock.calls.filter(([{ user }]) => user.name === "admin")).toHaveLength(1);
  }
  authorize.mockRestore();
});

describe("metrics", () => {
  it("count requests by verb, resource and code, and objects by resource", async () => {
    await send("/api/v1/namespaces/default/pods/none");
    const { text } = await send("/metrics", { port: server.ports.metrics });
    expect(text).toMatch(/apiserver_request_total\{verb="GET",.*resource="pods",.*code="404".*\} [1-9]/);
    expect(text).toMatch(/apiserver_storage_objects\{resource="namespaces"\} 4/);
    expect(text).toMatch(/apiserver_request_duration_seconds_bucket\{le="1",.*resource="pods"/);
    expect(text).toMatch(/apiserver_request_sli_duration_seconds_bucket\{le="1",.*resource="pods"/);
    expect(text).toMatch(/apiserver_client_certificate_expiration_seconds_count [1-9]/);
    expect(text).toContain('apiserver_current_inflight_requests{request_kind="mutating"} 0');
    expect((await send("/metrics/slis", { port: server.ports.metrics })).text).toContain(
      '{name="store",type="readyz"} 1',
    );
  });
});

describe("another version of a kind", () => {
  const v1 = "/apis/autoscaling/v1/namespaces/default/horizontalpodautoscalers";
  const v2 = "/apis/autoscaling/v2/namespaces/default/horizontalpodautoscalers";
  const spec = { scaleTargetRef: { kind: "Deployment", name: "web", apiVersion: "apps/v1" }, maxReplicas: 4 };

  it("is written, read, listed and patched in that version, and stored once", async () => {
    const body = { metadata: { name: "web" }, spec: { ...spec, targetCPUUtilizationPercentage: 60 } };
    const made = await send(v1, { method: "POST", body });
    expect(made).toMatchObject({ status: 201, json: { apiVersion: "autoscaling/v1" } });
    const stored = await send(`${v2}/web`);
    expect(stored.json).toMatchObject({
      apiVersion: "autoscaling/v2",
      spec: { metrics: [{ resource: { name: "cpu", target: { averageUtilization: 60 } } }] },
    });
    const list = (await send(v1)).json as { apiVersion?: string; items?: unknown[] };
    expect(list).toMatchObject({ apiVersion: "autoscaling/v1", kind: "HorizontalPodAutoscalerList" });
    expect(list.items).toMatchObject([{ apiVersion: "autoscaling/v1", spec: { targetCPUUtilizationPercentage: 60 } }]);
    const patch = (type: string, change: unknown) =>
      send(`${v1}/web`, { method: "PATCH", body: change, headers: { "content-type": `application/${type}` } });
    const merged = await patch("merge-patch+json", { spec: { targetCPUUtilizationPercentage: 30 } });
    expect(merged.json).toMatchObject({ apiVersion: "autoscaling/v1", spec: { targetCPUUtilizationPercentage: 30 } });
    const replaced = await patch("json-patch+json", [{ op: "replace", path: "/spec/maxReplicas", value: 9 }]);
    expect(replaced.json).toMatchObject({ spec: { maxReplicas: 9, targetCPUUtilizationPercentage: 30 } });
    const accept = "application/json;as=Table;v=v1;g=meta.k8s.io";
    const table = await send(`${v1}/web?includeObject=Object`, { headers: { accept } });
    expect(table.json["rows"]).toMatchObject([
      { cells: ["web", "Deployment/web", "cpu: <unknown>/30%", "1", 9, 0, expect.any(String)] },
    ]);
    expect(table.json["rows"]).toMatchObject([{ object: { apiVersion: "autoscaling/v1" } }]);
  });

  it("rejects a body of another version", async () => {
    const body = { apiVersion: "autoscaling/v2", kind: "HorizontalPodAutoscaler", metadata: { name: "x" }, spec };
    const { json } = await send(v1, { method: "POST", body });
    expect(json).toMatchObject({ code: 400, message: expect.stringContaining('"autoscaling/v1"') });
  });

  it("is watched in that version", async () => {
    const { text } = await send(`${v1}?watch=true&timeoutSeconds=1&allowWatchBookmarks=true`);
    const events = text
      .split("\n")
      .filter((line) => line !== "")
      .map((line) => JSON.parse(line) as { object: { apiVersion: string } });
    expect(events.length).toBeGreaterThan(0);
    for (const { object } of events) expect(object.apiVersion).toBe("autoscaling/v1");
  });
});

describe("discovery", () => {
  it("serves the aggregated document with its exact media type", async () => {
    const accept = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json";
    const { headers, json } = await send("/apis", { headers: { accept } });
    expect(headers["content-type"]).toBe("application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList");
    const items = json["items"] as { metadata: { name: string } }[];
    expect(items.map((item) => item.metadata.name)).toContain("apps");
    expect((await send("/apis/apps/v1")).json).toMatchObject({ kind: "APIResourceList" });
    expect((await send("/version")).json).toMatchObject({ major: "1", minor: "36" });
    expect((await send("/openapi/v3")).json["paths"]).toHaveProperty("apis/apps/v1");
  });

  it("serves OpenAPI v2 as JSON and as protobuf", async () => {
    expect((await send("/openapi/v2")).json).toMatchObject({ swagger: "2.0" });
    const accept = "application/com.github.proto-openapi.spec.v2@v1.0+protobuf";
    const { text } = await send("/openapi/v2", { headers: { accept } });
    // The document starts with field 1, the string "2.0".
    expect(text.slice(0, 5)).toBe("\n\u00032.0");
    expect(text).toContain("#/definitions/io.k8s.api.core.v1.PodSpec");
  });

  it("returns 404 for unknown paths, and 405 for other methods of known ones", async () => {
    expect((await send("/version", { method: "POST" })).json).toMatchObject({ code: 405, reason: "MethodNotAllowed" });
    for (const path of ["/apis/nope/v1", "/api/v1/nopes", "/nope", "/api/v1/namespaces/default/nodes/a"]) {
      expect((await send(path)).json).toMatchObject({ kind: "Status", code: 404, reason: "NotFound" });
    }
  });
});

describe("objects", () => {
  const pods = "/api/v1/namespaces/default/pods";

  it("are created, read as JSON, Table and metadata, and deleted", async () => {
    expect((await send(pods, { method: "POST", body: podNamed("a") })).status).toBe(201);
    const list = await send(pods);
    expect(list.json).toMatchObject({ kind: "PodList", apiVersion: "v1", items: [{ metadata: { name: "a" } }] });
    const table = await send(pods, {
      headers: { accept: "application/json;as=Table;v=v1;g=meta.k8s.io,application/json" },
    });
    expect(table.json).toMatchObject({ kind: "Table", rows: [{ object: { kind: "PartialObjectMetadata" } }] });
    const accept = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1";
    expect((await send(`${pods}/a`, { headers: { accept } })).json).toMatchObject({ kind: "PartialObjectMetadata" });
    expect((await send(`${pods}/a`, { headers: { accept: "text/html" } })).status).toBe(406);
    expect((await send(`${pods}/a`, { method: "DELETE" })).json).toMatchObject({ metadata: { name: "a" } });
    expect((await send(`${pods}/a`)).json).toMatchObject({ code: 404, message: 'pods "a" not found' });
  });

  it("are rejected with the reason", async () => {
    const typo = { ...podNamed("b"), spec: { containers: [{ name: "c", imagee: "x" }] } };
    const strict = await send(`${pods}?fieldValidation=Strict`, { method: "POST", body: typo });
    expect(strict.json).toMatchObject({ code: 400 });
    expect(strict.json["message"]).toContain("spec.containers[0].imagee");
    const broken = await send(pods, { method: "POST", body: Buffer.from("{") });
    expect(broken.json["message"]).toContain("the body is not valid JSON");
    const media = await send(pods, { method: "POST", body: {}, headers: { "content-type": "text/html" } });
    expect(media.status).toBe(415);
    expect((await send(`${pods}/x`, { method: "POST", body: {} })).status).toBe(405);
    const dry = await send(`${pods}?dryRun=Some`, { method: "POST", body: podNamed("b") });
    expect(dry.json["message"]).toContain("dryRun");
  });

  it("return warnings for unknown fields", async () => {
    const typo = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "warned" }, dta: {} };
    const path = "/api/v1/namespaces/default/configmaps?fieldValidation=Warn";
    const { status, headers } = await send(path, { method: "POST", body: typo });
    expect([status, headers["warning"]]).toEqual([201, expect.stringContaining('299 - "unknown field \\"dta\\"')]);
  });

  it("are limited to 3 MiB, with and without a declared length", async () => {
    const body = Buffer.alloc(3 * 1024 * 1024 + 1, "x");
    const declared = await send(pods, { method: "POST", body, headers: { "content-length": String(body.length) } });
    expect(declared.json).toMatchObject({ code: 413, reason: "RequestEntityTooLarge" });
    expect(declared.json["message"]).toContain("limit is 3145728");
    const chunked = await send(pods, { method: "POST", body, headers: { "transfer-encoding": "chunked" } });
    expect(chunked.status).toBe(413);
  });
});

describe("watches", () => {
  let session: ClientHttp2Session;
  beforeAll(() => {
    session = connect(`https://127.0.0.1:${server.ports.rest}`, {
      ca: readFileSync(join(dir, "ca.crt")),
      ...readKeyPair(dir, "admin"),
    });
  });
  afterAll(() => session.close());

  it("send headers before the first event, then one line per event", async () => {
    const path = "/api/v1/namespaces/default/configmaps?watch=true&fieldSelector=metadata.name%3Dw";
    const stream = session.request({ ":path": path });
    const status = await new Promise((resolve) => stream.on("response", (headers) => resolve(headers[":status"])));
    expect(status).toBe(200);
    const line = new Promise<string>((resolve) => stream.once("data", (chunk: Buffer) => resolve(chunk.toString())));
    const body = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "w" } };
    await send("/api/v1/namespaces/default/configmaps", { method: "POST", body });
    expect(JSON.parse(await line)).toMatchObject({ type: "ADDED", object: { metadata: { name: "w" } } });
    stream.close();
  });

  it("end after their timeout", async () => {
    const stream = session.request({ ":path": "/api/v1/pods?watch=true&timeoutSeconds=1" });
    stream.resume();
    await new Promise((resolve) => stream.on("end", resolve));
    expect(stream.rstCode).toBe(0);
  });

  it("report an expired version", async () => {
    const { json } = await send("/api/v1/pods?watch=true&resourceVersion=x");
    expect(json).toMatchObject({ code: 400 });
    const initial = await send("/api/v1/pods?watch=true&sendInitialEvents=true");
    expect(initial.json["message"]).toContain("resourceVersionMatch");
  });
});
