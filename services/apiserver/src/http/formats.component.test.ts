import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { CONFIGMAPS, type Resource } from "@trireme/api";
import { decodeProtobuf, encodeProtobuf } from "@trireme/api-machinery";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { WebSocket } from "ws";
import {
  KEEP_ALIVE,
  type Answer,
  type SendOptions,
  type ServerFixture,
  sendTo,
  startServer,
} from "../../testing/server-fixture.ts";
import { StoredObject } from "../request/stored-object.ts";
import { formatOf, watchFormatOf } from "./negotiation.ts";
import { renderStored } from "./rendering.ts";

const MAPS = "/api/v1/namespaces/default/configmaps";
const PROTOBUF = "application/vnd.kubernetes.protobuf";
const PARTIAL = "g=meta.k8s.io;v=v1;as=PartialObjectMetadata";

let server: ServerFixture;
const send = (path: string, options?: SendOptions): Promise<Answer> =>
  sendTo(server.dir, server.ports.rest, path, { agent: KEEP_ALIVE, ...options });
const get = (path: string, accept: string): Promise<Answer> => send(path, { headers: { accept } });

beforeAll(async () => {
  server = await startServer();
  for (const name of ["a", "b"]) {
    const map = { metadata: { name, labels: { test: "yes" } }, data: { x: "y".repeat(80_000) } };
    expect((await send(MAPS, { method: "POST", body: map })).status).toBe(201);
  }
});
afterAll(() => server.stop());

describe("Accept", () => {
  it.each([
    [undefined, "json"],
    ["text/html, */*;q=0.1", "json"],
    [`${PROTOBUF},application/json`, "json"],
    [`${PROTOBUF}, text/html`, "protobuf"],
    ["application/json;q=0.5, application/yaml", "json"],
    ["application/yaml, text/html", "yaml"],
    [`${PROTOBUF};${PARTIAL},application/json;${PARTIAL},application/json`, "json PartialObjectMetadata"],
    [`${PROTOBUF};${PARTIAL}, application/json`, "protobuf PartialObjectMetadata"],
    [`${PROTOBUF};as=Table;v=v1;g=meta.k8s.io, application/yaml;as=Table;v=v1;g=meta.k8s.io`, "yaml Table"],
    ["application/json;as=Table;v=v2;g=meta.k8s.io, application/json", "json"],
  ])("%s selects %s", (accept, expected) => {
    const { encoding, as } = formatOf(accept);
    expect([encoding, ...(as === undefined ? [] : [as])].join(" ")).toBe(expected);
  });

  it("without a supported type is rejected, before a write", async () => {
    expect(() => formatOf("application/json;q=0")).toThrow("application/json, application/yaml, application/vnd");
    expect(() => watchFormatOf("application/yaml")).toThrow(`application/json;stream=watch, ${PROTOBUF};stream=watch`);
    const body = { metadata: { name: "c" } };
    expect((await send(MAPS, { method: "POST", body, headers: { accept: "text/html" } })).status).toBe(406);
    expect((await send(`${MAPS}/c`)).status).toBe(404);
  });

  it("cannot select a Table for reviews", async () => {
    const path = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews";
    const table = "application/json;as=Table;v=v1;g=meta.k8s.io";
    const body = { spec: { nonResourceAttributes: { path: "/", verb: "get" } } };
    const review = (accept: string): Promise<Answer> => send(path, { method: "POST", body, headers: { accept } });
    expect((await review(table)).json).toMatchObject({ code: 406, reason: "NotAcceptable" });
    expect((await review(`${table}, application/json`)).json).toMatchObject({ kind: "SelfSubjectAccessReview" });
  });
});

it("an object and an item of a list do not share their bytes", () => {
  const state = new StoredObject("default/a", { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "a" } }, 1);
  const render = (isItem: boolean) =>
    renderStored({ resource: CONFIGMAPS as Resource }, state, formatOf(PROTOBUF), isItem);
  expect(render(true)).not.toEqual(render(false));
});

describe("clients that accept only protobuf", () => {
  it("receive objects, errors and metadata", async () => {
    const { bytes, headers, status } = await get(`${MAPS}/a`, PROTOBUF);
    expect([status, headers["content-type"]]).toEqual([200, PROTOBUF]);
    expect(decodeProtobuf(bytes)).toEqual((await send(`${MAPS}/a`)).json);
    expect((await get("/api/v1/componentstatuses", PROTOBUF)).status).toBe(200);
    const missing = await get(`${MAPS}/nope`, PROTOBUF);
    expect(decodeProtobuf(missing.bytes)).toMatchObject({ kind: "Status", code: 404, reason: "NotFound" });
    const partial = (await get(`${MAPS}/a`, `${PROTOBUF};${PARTIAL}`)).bytes;
    expect(partial.includes("PartialObjectMetadata")).toBe(true);
    expect(partial.includes("yyy")).toBe(false);
  });

  it("receive lists and watches", async () => {
    const { bytes } = await get(`${MAPS}?labelSelector=test%3Dyes`, PROTOBUF);
    expect(bytes.includes("ConfigMapList")).toBe(true);
    expect(bytes.length).toBeGreaterThan(160_000);
    const path = `${MAPS}?watch=True&timeoutSeconds=1&fieldSelector=metadata.name%3Da`;
    const { bytes: stream, headers } = await get(path, PROTOBUF);
    expect(headers["content-type"]).toBe(`${PROTOBUF};stream=watch`);
    expect(stream.readUInt32BE(0)).toBe(stream.length - 4);
    const object = decodeProtobuf(stream.subarray(stream.indexOf("k8s\0")));
    expect(object).toMatchObject({ kind: "ConfigMap", metadata: { name: "a" } });
  });
});

describe("clients that send protobuf", () => {
  // Encoded by kube-apiserver 1.34.3, which has the same encoder as client-go.
  const DEFINITION =
    "azhzAAozChdhcGlleHRlbnNpb25zLms4cy5pby92MRIYQ3VzdG9tUmVzb3VyY2VEZWZpbml0aW9uEvwDCrQCChBvYXJzLmV4YW1wbGUuY29t" +
    "EgAaACIAKiQ4YjIzMTdiZi1lZDE4LTQ1MTAtYmMxMi0zYmUzNjkwYjIwOWYyADgBQggIvva+2QYQAIoB5AEKAW0SBlVwZGF0ZRoXYXBpZXh0" +
    "ZW5zaW9ucy5rOHMuaW8vdjEiCAi+9r7ZBhAAMghGaWVsZHNWMTqnAQqkAXsiZjpzcGVjIjp7ImY6Y29udmVyc2lvbiI6eyIuIjp7fSwiZjpz" +
    "dHJhdGVneSI6e319LCJmOmdyb3VwIjp7fSwiZjpuYW1lcyI6eyJmOmtpbmQiOnt9LCJmOmxpc3RLaW5kIjp7fSwiZjpwbHVyYWwiOnt9LCJm" +
    "OnNpbmd1bGFyIjp7fX0sImY6c2NvcGUiOnt9LCJmOnZlcnNpb25zIjp7fX19QgASsgEKC2V4YW1wbGUuY29tGhkKBG9hcnMSA29hciIDT2Fy" +
    "KgdPYXJMaXN0IgpOYW1lc3BhY2VkOnIKAnYxEAEYASJmCmQKABIAIgAqBm9iamVjdDIAOgBQAGAAegCQAQDqAT0KBmxlbmd0aBIzCgASACIA" +
    "KgdpbnRlZ2VyMgA6AEIDCgEwUABZAAAAAAAAAABgAHoAkAEAqAIAuAIAwAIAqAIAuAIAwAIAOABKBgoETm9uZVAAGg4SCAoAEgAiACoAGgJ2" +
    "MRoAIgA=";

  it("can create a CustomResourceDefinition, whose schema then applies", async () => {
    const created = await send("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
      method: "POST",
      body: Buffer.from(DEFINITION, "base64"),
      headers: { "content-type": PROTOBUF },
    });
    expect(created.status, created.text).toBe(201);
    const create = (content: object): Promise<Answer> =>
      send("/apis/example.com/v1/namespaces/default/oars", {
        method: "POST",
        body: { metadata: { generateName: "a" }, ...content },
      });
    expect((await create({})).json).toMatchObject({ kind: "Oar", length: 0 });
    expect((await create({ length: -1 })).status).toBe(422);
  });
});

describe("other formats", () => {
  it("are YAML for objects, lists and errors", async () => {
    expect((await get(`${MAPS}/nope`, "application/yaml")).text).toContain("\nreason: NotFound\n");
    const { text, headers } = await get(`${MAPS}?labelSelector=test%3Dyes`, "application/yaml");
    expect(headers["content-type"]).toBe("application/yaml");
    expect(text).toMatch(/^apiVersion: v1\nkind: ConfigMapList\nmetadata:\n {2}resourceVersion: "\d+"\nitems:\n- api/);
  });

  it("are metadata of lists, objects and watches in the requested version", async () => {
    const list = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1beta1";
    const { json } = await get(`${MAPS}?labelSelector=test%3Dyes`, list);
    expect(json).toMatchObject({ kind: "PartialObjectMetadataList", apiVersion: "meta.k8s.io/v1beta1" });
    expect(json["items"]).toMatchObject([{ kind: "PartialObjectMetadata", metadata: { name: "a" } }, {}]);
    expect((await get(MAPS, `application/json;${PARTIAL}`)).json).toMatchObject({ code: 406 });
    expect((await get(`${MAPS}/a`, list)).json).toMatchObject({ code: 406 });
    const watched = await get(`${MAPS}?watch=1&timeoutSeconds=1`, `application/json;${PARTIAL}`);
    expect(watched.headers["content-type"]).toBe("application/json");
    expect(watched.text).toMatch(/^\{"type":"ADDED","object":\{"kind":"PartialObjectMetadata"/);
    const deprecated = await get(`/api/v1/watch/namespaces/default/configmaps/a?timeoutSeconds=1`, "");
    expect(deprecated.text).toMatch(/^\{"type":"ADDED".*"name":"a"[^\n]*\n$/);
  });

  it("are compressed if they are large", async () => {
    const gzip = (path: string): Promise<Answer> => send(path, { headers: { "accept-encoding": "gzip, deflate" } });
    const { bytes, headers } = await gzip(MAPS);
    expect(headers).toMatchObject({ "content-encoding": "gzip", vary: "Accept-Encoding" });
    const { items } = JSON.parse(gunzipSync(bytes).toString()) as { items: unknown };
    expect(items).toEqual((await send(MAPS)).json["items"]);
    expect((await gzip(`${MAPS}/a`)).headers).not.toHaveProperty("content-encoding");
  });
});

it("sends watches over a WebSocket, whose protocols may contain a bearer token", async () => {
  const post = (path: string, body: object): Promise<Answer> => send(path, { method: "POST", body });
  await post("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", {
    metadata: { name: "browser" },
    subjects: [{ kind: "ServiceAccount", name: "default", namespace: "default" }],
    roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "view" },
  });
  const { json } = await post("/api/v1/namespaces/default/serviceaccounts/default/token", { spec: {} });
  const { token } = json["status"] as { token: string };
  const bearer = `base64url.bearer.authorization.k8s.io.${Buffer.from(token).toString("base64url")}`;
  const url = `wss://127.0.0.1:${server.ports.rest}${MAPS}?watch=true&timeoutSeconds=1&fieldSelector=metadata.name%3Da`;
  const options = { ca: readFileSync(join(server.dir, "ca.crt")), servername: "" };
  const socket = new WebSocket(url, [bearer, "base64.binary.k8s.io"], options);
  const closed = once(socket, "close");
  const [data, isBinary] = (await once(socket, "message")) as [Buffer, boolean];
  expect([socket.protocol, isBinary, (await closed)[0]]).toEqual(["base64.binary.k8s.io", false, 1000]);
  const event = JSON.parse(data.toString()) as object;
  expect(event).toMatchObject({ type: "ADDED", object: { metadata: { name: "a" } } });
});

describe("typed clients", () => {
  it("can send a limit of zero in protobuf", async () => {
    const spec = { maxUnavailable: 0 };
    const budget = { apiVersion: "policy/v1", kind: "PodDisruptionBudget", metadata: { name: "a" }, spec };
    const options = {
      method: "POST",
      body: Buffer.from(encodeProtobuf(budget)),
      headers: { "content-type": PROTOBUF },
    };
    expect((await send("/apis/policy/v1/namespaces/default/poddisruptionbudgets", options)).json).toMatchObject({
      spec,
    });
  });

  it("receive a deleted object where Kubernetes returns it", async () => {
    const path = "/apis/storage.k8s.io/v1/storageclasses";
    const body = { metadata: { name: "a" }, provisioner: "example.com/a" };
    await send(path, { method: "POST", body });
    expect((await send(`${path}/a`, { method: "DELETE" })).json).toMatchObject(body);
  });

  it("receive the list kind of a definition", async () => {
    const versions = [{ name: "v1", served: true, storage: true, schema: { openAPIV3Schema: { type: "object" } } }];
    const spec = {
      group: "example.com",
      scope: "Cluster",
      names: { plural: "as", kind: "A", listKind: "As" },
      versions,
    };
    const body = { metadata: { name: "as.example.com" }, spec };
    await send("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", { method: "POST", body });
    expect((await send("/apis/example.com/v1/as")).json["kind"]).toBe("As");
  });

  it("create a Lease by an update, unless it has preconditions", async () => {
    const put = async (path: string, more = {}): Promise<number> =>
      (await send(`${path}/new`, { method: "PUT", body: { metadata: { name: "new", ...more } } })).status;
    const leases = "/apis/coordination.k8s.io/v1/namespaces/default/leases";
    expect([await put(MAPS), await put(leases, { resourceVersion: "1" })]).toEqual([404, 404]);
    expect([await put(leases), await put(leases)]).toEqual([201, 200]);
  });

  it("can apply a Scale", async () => {
    const path = "/api/v1/namespaces/default/replicationcontrollers";
    const template = { metadata: { labels: { a: "b" } }, spec: { containers: [{ name: "a", image: "a" }] } };
    await send(path, { method: "POST", body: { metadata: { name: "a" }, spec: { template } } });
    const body = { apiVersion: "autoscaling/v1", kind: "Scale", metadata: { name: "a" }, spec: { replicas: 3 } };
    const headers = { "content-type": "application/apply-patch+yaml" };
    await send(`${path}/a/scale?fieldManager=test&force=true`, { method: "PATCH", body, headers });
    expect((await send(`${path}/a`)).json).toMatchObject({ spec: { replicas: 3 } });
  });

  it("receive a warning for a Service that requests IPv6", async () => {
    const body = { metadata: { name: "a" }, spec: { loadBalancerIP: "192.0.2.1", ports: [{ port: 80 }] } };
    const { headers } = await send("/api/v1/namespaces/default/services", { method: "POST", body });
    expect(headers["warning"]).toContain("spec.loadBalancerIP: stored, not enforced by this release");
  });

  it("can create a namespace with their finalizer", async () => {
    const body = { metadata: { name: "a" }, spec: { finalizers: ["example.com/a"] } };
    const { json } = await send("/api/v1/namespaces", { method: "POST", body });
    expect(json["spec"]).toEqual({ finalizers: ["example.com/a", "kubernetes"] });
  });
});

it("serves the data of a ControllerRevision with its key order and with Go's escapes", async () => {
  const path = "/apis/apps/v1/namespaces/default/controllerrevisions";
  const body = { metadata: { name: "a" }, revision: 1, data: { b: "<&>", a: 1 } };
  const answers = [await send(path, { method: "POST", body }), await send(path), await get(`${path}/a`, PROTOBUF)];
  for (const { bytes } of answers) expect(bytes.toString()).toContain(String.raw`{"b":"\u003c\u0026\u003e","a":1}`);
});

it.each(["/version", `${MAPS}/a`])("%s accepts only a duration as timeout", async (path) => {
  for (const timeout of ["", "0s", "1m30s", "3m"]) expect((await send(`${path}?timeout=${timeout}`)).status).toBe(200);
  expect((await send(`${path}?timeout=invalid`)).json).toMatchObject({
    code: 400,
    message: 'invalid timeout specified in the request URL - time: invalid duration "invalid"',
  });
});
