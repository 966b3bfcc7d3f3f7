import { readFileSync } from "node:fs";
import { join } from "node:path";
import { credentials } from "@grpc/grpc-js";
import { AUDIT_PATH, type AuditSearchResult, IMAGE_API_PATH } from "@trireme/contracts";
import { GRPC_TO_ADDRESS, readKeyPair } from "@trireme/pki";
import { ApplyRequest, ManifestServiceClient } from "@trireme/proto/trireme/api/v1/manifest";
import { afterAll, beforeAll, expect, it } from "vitest";
import { KEEP_ALIVE, type SendOptions, type ServerFixture, sendTo, startServer } from "../../testing/server-fixture.ts";

const DEFAULT = "/api/v1/namespaces/default";

let server: ServerFixture;
beforeAll(async () => {
  server = await startServer();
});
afterAll(() => server.stop());

const send = (path: string, options?: SendOptions) =>
  sendTo(server.dir, server.ports.rest, path, { agent: KEEP_ALIVE, ...options });
const post = (resource: string, body: unknown) => send(`${DEFAULT}/${resource}`, { method: "POST", body });
const search = async (query: string) => JSON.parse((await send(`${AUDIT_PATH}?${query}`)).text) as AuditSearchResult;
const eventsOf = async (query: string) => (await search(query)).events;

function setPolicy(policy: string) {
  const headers = { "content-type": "application/merge-patch+json" };
  const body = { data: { "audit.policy": policy } };
  return send("/api/v1/namespaces/kube-system/configmaps/trireme-settings", { method: "PATCH", headers, body });
}

async function applyOverGrpc(as: string | undefined, manifest: string): Promise<void> {
  const pair = as === undefined ? undefined : readKeyPair(server.dir, as);
  const ca = readFileSync(join(server.dir, "ca.crt"));
  const tls = credentials.createSsl(ca, pair && Buffer.from(pair.key), pair && Buffer.from(pair.cert));
  const client = new ManifestServiceClient(`127.0.0.1:${server.ports.grpc}`, tls, GRPC_TO_ADDRESS);
  const request = { ...ApplyRequest.decode(Buffer.alloc(0)), manifest: Buffer.from(manifest) };
  await new Promise((resolve) => client.apply(request, resolve));
  client.close();
}

it("logs a write with its generated name, and no read", async () => {
  const { name } = (await post("configmaps", { metadata: { generateName: "a-" } })).json["metadata"] as {
    name: string;
  };
  await send(`${DEFAULT}/configmaps/${name}`);
  expect(await eventsOf(`name=${name}`)).toMatchObject([
    {
      apiVersion: "audit.k8s.io/v1",
      level: "Metadata",
      stage: "ResponseComplete",
      verb: "create",
      user: { username: "admin" },
      sourceIPs: ["127.0.0.1"],
      objectRef: { resource: "configmaps", namespace: "default", apiVersion: "v1" },
      responseStatus: { code: 201 },
    },
  ]);
});

it("logs refused requests, with the user that they try to impersonate", async () => {
  await send(`${DEFAULT}/pods/p`, { as: "", headers: { authorization: "Bearer forged" } });
  await send(`${DEFAULT}/pods/p`, { as: "node", headers: { "impersonate-user": "admin" } });
  await send(`${DEFAULT}/pods/p`, { headers: { "impersonate-user": "bob" } });
  const events = await eventsOf("refused=true&resource=pods&name=p");
  expect(events.map((one) => [one.user.username, one.impersonatedUser?.username, one.responseStatus?.code])).toEqual([
    ["system:anonymous", undefined, 401],
    ["system:node:node1", "admin", 403],
    ["admin", "bob", 403],
  ]);
  expect(await search("refused=true&name=p&limit=1")).toMatchObject({ events: [events[2]], truncated: true });
});

it("logs the objects of a gRPC call, and an unauthenticated call", async () => {
  const manifest = "{apiVersion: v1, kind: ConfigMap, metadata: {name: grpc}}";
  await applyOverGrpc("admin", manifest);
  await applyOverGrpc(undefined, manifest);
  const requestURI = "/trireme.api.v1.ManifestService/Apply";
  expect(await eventsOf("name=grpc")).toMatchObject([
    { requestURI: `${requestURI}?dryRun=All`, verb: "patch" },
    { requestURI, verb: "patch", user: { username: "admin" }, responseStatus: { code: 201 } },
  ]);
  expect(await eventsOf("refused=true&verb=post")).toMatchObject([{ requestURI, responseStatus: { code: 401 } }]);
});

it("limits the text that a refused caller chooses", async () => {
  const long = "x".repeat(2000);
  const headers = { "impersonate-user": "large", "impersonate-group": `${"g".repeat(200)}, `.repeat(20) };
  await send(`/apis/${long}/${long}/${long}/p/exec?command=${long}`, { as: "node", headers });
  const [event] = await eventsOf("user=large");
  expect(event?.annotations).toMatchObject({ "audit.k8s.io/truncated": "true" });
  expect(JSON.stringify(event).length).toBeLessThan(4096);
});

it("logs the push of an image in its namespace", async () => {
  await send(`${IMAGE_API_PATH}/commit?namespace=shop&name=web:1`, { method: "POST" });
  const objectRef = { resource: "images", name: "web:1", subresource: "commit" };
  expect(await eventsOf("namespace=shop")).toMatchObject([{ verb: "create", objectRef }]);
});

it("reports an invalid webhook, whose Secret nodes cannot read", async () => {
  const secrets = "/api/v1/namespaces/kube-system/secrets";
  const name = "trireme-audit-webhook";
  await send(secrets, { method: "POST", body: { metadata: { name }, stringData: { url: "http://127.0.0.1:1" } } });
  expect((await send(`${secrets}/${name}`, { as: "node" })).status).toBe(403);
  const problems = async () => (await search("limit=1")).problems.filter((one) => one.startsWith("s1"));
  await expect.poll(problems, { timeout: 20_000 }).toEqual([expect.stringContaining("must begin with https://")]);
  await send(`${secrets}/${name}`, { method: "DELETE" });
  expect(await problems()).toEqual([]);
});

it("can be searched by administrators only", async () => {
  expect((await send(AUDIT_PATH, { as: "scheduler" })).status).toBe(403);
  expect((await send(`${AUDIT_PATH}/local`)).status).toBe(403);
  expect((await send(`${AUDIT_PATH}/local`, { as: "apiserver-client" })).status).toBe(200);
});

it("rejects an invalid policy", async () => {
  const { status, text } = await setPolicy("{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: All}]}");
  expect([status, text]).toEqual([422, expect.stringContaining("data[audit.policy].rules[0].level")]);
  expect((await setPolicy("{")).status).toBe(422);
});

it("logs bodies at the level RequestResponse, but no Secret or token", async () => {
  await setPolicy("{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: RequestResponse}]}");
  await send(`${DEFAULT}/configmaps`);
  await post("configmaps", { metadata: { name: "plain" }, data: { key: "visible" } });
  await post("secrets", { metadata: { name: "s" }, stringData: { key: "hidden" } });
  await post("secrets", { metadata: { name: "invalid" }, data: { key: "hidden!" } });
  await applyOverGrpc("admin", "{apiVersion: v1, kind: Secret, metadata: {name: g}, stringData: {key: hidden}}");
  await post("configmaps", { kind: "Secret", metadata: { name: "misdirected" }, stringData: { key: "hidden" } });
  const headers = { "content-type": "application/json-patch+json" };
  const body = [{ op: "add", path: "/data/other", value: btoa("hidden") }];
  for (const path of ["s", "s/status"]) await send(`${DEFAULT}/secrets/${path}`, { method: "PATCH", headers, body });
  await send(`${DEFAULT}/secrets/s?access_token=hidden`);
  await post("serviceaccounts", { metadata: { name: "robot" } });
  const { token } = (await post("serviceaccounts/robot/token", { spec: {} })).json["status"] as { token: string };
  await send("/apis/authentication.k8s.io/v1/tokenreviews", { method: "POST", body: { spec: { token } } });
  await send(`${DEFAULT}/secrets`, { as: "", headers: { authorization: `Bearer ${token}` } });

  const data = { key: "visible" };
  expect(await eventsOf("name=plain")).toMatchObject([{ requestObject: { data }, responseObject: { data } }]);
  expect(await eventsOf("resource=secrets&name=g&verb=patch")).not.toEqual([]);
  const written = server.auditFiles();
  for (const secret of ["hidden", btoa("hidden"), token]) expect(written).not.toContain(secret);
});

it("leaves out a body that cannot be serialized", async () => {
  await setPolicy("{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Request}]}");
  await send(`${DEFAULT}/configmaps`);
  const nested = `${"[".repeat(20_000)}${"]".repeat(20_000)}`;
  await post("configmaps", Buffer.from(`{"metadata": {"name": "deep"}, "data": ${nested}}`));
  const [event] = await eventsOf("resource=configmaps&verb=create&limit=1");
  expect(event?.responseStatus?.code).toBe(400);
  expect(event).not.toHaveProperty("requestObject");
});
