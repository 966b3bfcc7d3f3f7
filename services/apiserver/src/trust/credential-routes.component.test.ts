import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { get } from "node:https";
import { X509Certificate } from "node:crypto";
import { Metadata, credentials } from "@grpc/grpc-js";
import { createApiClient, delegatedAuthorizer } from "@trireme/client";
import * as paths from "@trireme/contracts";
import { HISTORY_PATH } from "@trireme/history";
import { GRPC_TO_ADDRESS, issue, readCa, readKeyPair, resign, sharedFolderOf, writeKeyPair } from "@trireme/pki";
import { ManifestServiceClient, WatchRequest } from "@trireme/proto/trireme/api/v1/manifest";
import { fakeTlsSocket } from "@trireme/fixtures";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { type SendOptions, type ServerFixture, sendTo, startServer } from "../../testing/server-fixture.ts";

const MAPS = "/api/v1/namespaces/default/configmaps";
const BINDINGS = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";

let server: ServerFixture;
beforeAll(async () => {
  server = await startServer();
  await certify("root", "admin", ["system:masters", paths.ROOT_GROUP]);
}, 60_000);
afterAll(() => server.stop());

const ca = () => readCa(sharedFolderOf(server.dir), "ca");
const send = (path: string, as?: SendOptions) => sendTo(server.dir, server.ports.rest, path, { as: "root", ...as });
const post = (path: string, body?: unknown, as?: SendOptions) => send(path, { method: "POST", body, ...as });
const statusOf = (...all: SendOptions[]) => Promise.all(all.map(async (as) => (await send(MAPS, as)).status));
const revoke = (query: string, as?: SendOptions) => post(`${paths.REVOCATIONS_PATH}?${query}`, undefined, as);
const bearer = (token: unknown): SendOptions => ({ as: "", headers: { authorization: `Bearer ${String(token)}` } });

async function certify(as: string, cn = as, o = ["system:masters"]): Promise<SendOptions> {
  writeKeyPair(server.dir, as, await issue({ ca: ca(), cn, o, client: true }));
  return { as };
}

async function logIn(as: SendOptions): Promise<SendOptions> {
  const { json } = await post(paths.LOGIN_CODES_PATH, undefined, as);
  return bearer((await post(paths.SESSIONS_PATH, json, { as: "" })).json["token"]);
}

/** Requests a token of a new ServiceAccount that may do everything. */
async function requestToken(as: SendOptions, name: string, namespace = "default"): Promise<SendOptions> {
  const accounts = `/api/v1/namespaces/${namespace}/serviceaccounts`;
  const roleRef = { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "cluster-admin" };
  await post("/api/v1/namespaces", { metadata: { name: namespace } });
  await post(accounts, { metadata: { name } });
  await post(BINDINGS, { metadata: { name }, roleRef, subjects: [{ kind: "ServiceAccount", namespace, name }] });
  const { json } = await post(`${accounts}/${name}/token`, { spec: {} }, as);
  const token = bearer((json["status"] as { token: string }).token);
  expect(await statusOf(token)).toEqual([200]);
  return token;
}

async function listed(user: string, kind: string): Promise<paths.ListedCredential[]> {
  const items = (await send(paths.CREDENTIALS_PATH)).json["items"] as paths.ListedCredential[];
  return items.filter((one) => one.user === user && one.kind === kind);
}

/** Opens a watch over REST and one over gRPC. */
async function watch({ as, headers = {} }: SendOptions): Promise<{ open: number }> {
  const trusted = readFileSync(`${server.dir}/ca.crt`);
  const pair = as ? readKeyPair(server.dir, as) : undefined;
  const request = get(`https://127.0.0.1:${server.ports.rest}${MAPS}?watch=1`, { ca: trusted, ...pair, headers });
  const [response] = (await once(request, "response")) as [IncomingMessage];
  expect(response.statusCode).toBe(200);
  const tls = credentials.createSsl(trusted, pair && Buffer.from(pair.key), pair && Buffer.from(pair.cert));
  const client = new ManifestServiceClient(`127.0.0.1:${server.ports.grpc}`, tls, GRPC_TO_ADDRESS);
  const resource = { group: "", version: "v1", resource: "namespaces" };
  const call = client.watch({ ...WatchRequest.decode(Buffer.alloc(0)), resource }, Metadata.fromHttp2Headers(headers));
  await once(call, "data");
  const streams = { open: 2 };
  for (const stream of [response, call]) stream.resume().once("error", () => streams.open--);
  onTestFinished(() => {
    request.destroy();
    call.cancel();
    client.close();
  });
  return streams;
}

const ended = (streams: { open: number }) => expect.poll(() => streams.open, { timeout: 20_000 }).toBe(0);

it("ends a certificate at all ports, with its streams, its sessions and its renewal", async () => {
  const stolen = await certify("stolen", "ann");
  const session = await logIn(stolen);
  const [{ id } = {}] = await listed("ann", "certificate");
  const other = await certify("other", "ann");
  const [kept, ...streams] = await Promise.all([other, stolen, session].map(watch));
  const { cert, key } = readKeyPair(server.dir, "stolen");
  const tls = { ca: ca().cert, ...readKeyPair(server.dir, "node") };
  const agent = createApiClient({ servers: [`127.0.0.1:${server.ports.rest}`], tls, userAgent: "test" });
  onTestFinished(() => agent.close());
  const socket = fakeTlsSocket(new X509Certificate(cert).toLegacyObject());
  const atAgent = () => delegatedAuthorizer(agent, () => 0)({ socket, authorization: undefined, path: "/pods" });
  await atAgent();

  expect((await revoke(`id=${id}`)).status).toBe(200);
  writeKeyPair(server.dir, "renewed", { cert: await resign(cert, ca()), key });
  expect(await statusOf(stolen, session, { as: "renewed" }, other)).toEqual([401, 401, 401, 200]);
  expect((await send("/metrics", { ...stolen, port: server.ports.metrics })).status).toBe(401);
  await expect(atAgent()).rejects.toThrow("forbidden");
  await Promise.all(streams.map(ended));
  expect(kept!.open).toBe(2);
  expect([await listed("ann", "certificate"), await listed("ann", "session")]).toMatchObject([[{}], []]);
  expect((await send(`${paths.AUDIT_PATH}?resource=revocations`)).text).toContain(id);
  const history = await send(`${HISTORY_PATH}?system=true`);
  expect([history.status, history.text.includes("credentials")]).toEqual([200, false]);
});

it("ends all credentials of a name, also unused ones, but not root's or later ones", async () => {
  const unused = await certify("unused", "admin");
  const session = await logIn({});
  // The fixture lists a second server, which does not exist.
  expect((await revoke("user=admin", { as: "admin" })).json).toEqual({ problems: [expect.stringContaining(":6443")] });
  expect(await statusOf({ as: "admin" }, unused, session)).toEqual([401, 401, 401]);
  expect(await statusOf({}, await certify("later", "admin"), await logIn({}))).toEqual([200, 200, 200]);
});

it("ends a session with those that it has requested, by its ID or at its logout", async () => {
  const bob = await certify("bob");
  const first = await logIn(bob);
  const child = await logIn(first);
  const second = await logIn(bob);
  await revoke(`id=${(await listed("bob", "session"))[0]!.id}`);
  expect(await statusOf(first, child, second)).toEqual([401, 401, 200]);
  for (const as of [second, bob]) await post(paths.LOGOUT_PATH, undefined, as);
  expect(await statusOf(second, bob)).toEqual([401, 200]);
});

it.each(["id", "user"])("ends requested tokens by the %s, also in a chain or under impersonation", async (by) => {
  const thief = await certify(by);
  const first = await requestToken(thief, `${by}-1`);
  const second = await requestToken(first, `${by}-2`, paths.USERS_NAMESPACE);
  const session = await logIn(second);
  const headers = { "impersonate-user": "system:x", "impersonate-group": "system:masters" };
  const others = [await requestToken(session, `${by}-3`), await requestToken({ ...thief, headers }, `${by}-4`)];
  const streams = await watch(second);
  await revoke(`${by}=${by === "id" ? (await listed(by, "certificate"))[0]!.id : by}`);
  expect(await statusOf(first, second, session, ...others)).toEqual([401, 401, 401, 401, 401]);
  await ended(streams);
});

it("ends requested tokens with the revocation of a session, but not at its logout", async () => {
  const cat = await certify("cat");
  const left = await logIn(cat);
  const stolen = await logIn(cat);
  const tokens = [await requestToken(left, "left"), await requestToken(stolen, "stolen")];
  await post(paths.LOGOUT_PATH, undefined, left);
  await revoke(`id=${(await listed("cat", "session"))[0]!.id}`);
  expect(await statusOf(...tokens)).toEqual([200, 401]);
});

it("keeps a user that root has added, and ends its requested tokens when it is removed", async () => {
  const user = await requestToken({}, "dan", paths.USERS_NAMESPACE);
  const token = await requestToken(user, "of-dan");
  await revoke("user=admin");
  expect(await statusOf(user, token)).toEqual([200, 200]);
  await send(`/api/v1/namespaces/${paths.USERS_NAMESPACE}/serviceaccounts/dan`, { method: "DELETE" });
  expect(await statusOf(user, token)).toEqual([401, 401]);
});

it("ends the streams of a withdrawn permission, also of an impersonated user", async () => {
  const roleRef = { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "cluster-admin" };
  await post(BINDINGS, { metadata: { name: "eve" }, roleRef, subjects: [{ kind: "User", name: "eve" }] });
  const eve = await certify("eve", "eve", []);
  const asMaster = { ...eve, headers: { "impersonate-user": "x", "impersonate-group": "system:masters" } };
  const streams = await Promise.all([eve, asMaster, { as: "root", headers: { "impersonate-user": "eve" } }].map(watch));
  await send(`${BINDINGS}/eve`, { method: "DELETE" });
  await Promise.all(streams.map(ended));
});

it("lists an expired certificate only on request", { timeout: 60_000 }, async () => {
  writeKeyPair(server.dir, "brief", await issue({ ca: ca(), cn: "brief", client: true, days: 8 / 86_400 }));
  await send(MAPS, { as: "brief" });
  await expect.poll(() => listed("brief", "certificate")).toHaveLength(1);
  await expect.poll(() => listed("brief", "certificate"), { interval: 500, timeout: 30_000 }).toEqual([]);
  const times = { issuedAt: expect.any(Number), lastUsedAt: expect.any(Number) };
  const { json } = await send(`${paths.CREDENTIALS_PATH}?expired`);
  expect(json["items"]).toContainEqual(expect.objectContaining({ user: "brief", ...times }));
});

it("is closed to others, and rejects a revocation that would have no effect", async () => {
  const as = { as: "node" };
  const refused = [send(paths.CREDENTIALS_PATH, as), revoke("user=admin", as), revoke("id=1"), revoke("user=system:x")];
  expect((await Promise.all(refused)).map(({ status }) => status)).toEqual([403, 403, 404, 400]);
});
