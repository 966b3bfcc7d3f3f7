import { once } from "node:events";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { connect } from "node:tls";
import { brotliDecompressSync, gunzipSync } from "node:zlib";
import type * as api from "@trireme/api";
import * as contracts from "@trireme/contracts";
import { createCa, issue } from "@trireme/pki";
import { SignJWT, exportJWK, generateKeyPair } from "jose";
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";
import { WebSocket } from "ws";
import {
  type Answer,
  type SendOptions,
  type ServerFixture,
  sendTo,
  startServer,
} from "../../testing/server-fixture.ts";

let server: ServerFixture;
const WAIT = { timeout: 10_000 };
const ACCOUNTS = `/api/v1/namespaces/${contracts.USERS_NAMESPACE}/serviceaccounts`;
const MAPS = "/api/v1/namespaces/shop/configmaps?fieldSelector=metadata.name!=kube-root-ca.crt";

const send = (path: string, options?: SendOptions): Promise<Answer> =>
  sendTo(server.dir, server.ports.rest, path, options);
const post = (path: string, body?: unknown, options?: SendOptions) => send(path, { method: "POST", body, ...options });
const bearer = (token: string): SendOptions => ({ as: "", headers: { authorization: `Bearer ${token}` } });
const codeFor = async (as?: SendOptions) => (await post(contracts.LOGIN_CODES_PATH, undefined, as)).json["code"];
const redeem = (code: unknown) => post(contracts.SESSIONS_PATH, { code }, { as: "" });
const logIn = async (as?: SendOptions) => (await redeem(await codeFor(as))).json as unknown as contracts.Session;
const audited = async (query: string) =>
  (await send(`${contracts.AUDIT_PATH}?${query}`)).json["events"] as contracts.AuditEvent[];

async function whoIs(token: string): Promise<unknown> {
  const { json } = await post("/apis/authentication.k8s.io/v1/selfsubjectreviews", {}, bearer(token));
  return (json["status"] as { userInfo?: unknown }).userInfo ?? json["code"];
}

/** Creates a user of the project `shop`, as `tri user add` does, and returns its token. */
async function addUser(name: string, expirationSeconds = 3600): Promise<string> {
  await post(ACCOUNTS, { metadata: { name } });
  await post("/apis/rbac.authorization.k8s.io/v1/namespaces/shop/rolebindings", {
    metadata: { name },
    roleRef: { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "cluster-admin" },
    subjects: [{ kind: "ServiceAccount", namespace: contracts.USERS_NAMESPACE, name }],
  });
  const { json } = await post(`${ACCOUNTS}/${name}/token`, { spec: { expirationSeconds } });
  return (json["status"] as { token: string }).token;
}

async function openSocket(token: string, { dir, ports } = server) {
  const protocols = [
    contracts.WATCH_PROTOCOL,
    `base64url.bearer.authorization.k8s.io.${Buffer.from(token).toString("base64url")}`,
  ];
  const socket = new WebSocket(`wss://127.0.0.1:${ports.rest}${contracts.WATCHES_PATH}`, protocols, {
    ca: readFileSync(join(dir, "ca.crt")),
  });
  onTestFinished(() => socket.terminate());
  const messages: contracts.WatchMessage[] = [];
  socket.on("message", (data: Buffer) => messages.push(JSON.parse(data.toString())));
  const closed = new Promise((resolve) => socket.once("close", resolve));
  await once(socket, "open");
  const of = (id: number) => messages.filter((one) => one.id === id && one.type !== "BOOKMARK");
  return {
    socket,
    closed,
    of,
    request: (request: contracts.WatchRequest) => socket.send(JSON.stringify(request)),
    expect: (id: number, wanted: object[]) => vi.waitFor(() => expect(of(id)).toMatchObject(wanted), WAIT),
  };
}

beforeAll(async () => {
  server = await startServer();
  for (const name of ["shop", "other", contracts.USERS_NAMESPACE])
    await post("/api/v1/namespaces", { metadata: { name } });
}, 60_000);
afterAll(() => server.stop());

describe("the pages", () => {
  const install = (index: string, asset: string): void => {
    rmSync(join(server.dir, "ui"), { recursive: true, force: true });
    mkdirSync(join(server.dir, "ui/assets"), { recursive: true });
    writeFileSync(join(server.dir, "ui/index.html"), index);
    writeFileSync(join(server.dir, "ui/assets", asset), "run()");
  };
  const load = (path: string, headers = {}) => send(path, { as: "", headers });

  it("are public, compressed and cached, and follow an upgrade", async () => {
    install("one", "main-1.js");
    for (const path of ["/ui", "/ui/", "/ui/apps/shop/web"]) expect((await load(path)).text).toBe("one");
    expect((await load("/ui/")).headers).toMatchObject({
      "cache-control": expect.stringContaining("no-cache"),
      "content-security-policy": expect.stringContaining("script-src 'self';"),
      "x-content-type-options": "nosniff",
    });
    const asset = await load("/ui/assets/main-1.js", { "accept-encoding": "gzip, br" });
    expect(brotliDecompressSync(asset.bytes).toString()).toBe("run()");
    expect(asset.headers["cache-control"]).toContain("immutable");
    expect(gunzipSync((await load("/ui/assets/main-1.js", { "accept-encoding": "gzip" })).bytes).toString()).toBe(
      "run()",
    );
    for (const name of ["none.js", "../index.html", "../../ca.crt"])
      expect((await load(`/ui/assets/${name}`)).status).toBe(404);
    install("two", "main-2.js");
    await vi.waitFor(async () => expect((await load("/ui/")).text).toBe("two"), WAIT);
    expect((await load("/ui/assets/main-2.js")).text).toBe("run()");
    expect((await load("/ui/assets/main-1.js")).status).toBe(404);
  });

  it("receive a browser that opens the server's address", async () => {
    expect(await load("/", { accept: "text/html,*/*" })).toMatchObject({ status: 302, headers: { location: "/ui/" } });
    expect((await load("/favicon.ico")).status).toBe(204);
    expect(await audited("refused=true")).toEqual([]);
    expect((await load("/")).status).toBe(401);
  });
});

describe("a login code", () => {
  it("yields exactly one session with the caller's identity, which is audited", async () => {
    const created = await post(contracts.LOGIN_CODES_PATH);
    expect(created.json["fingerprints"]).toEqual([
      { server: "s1", sha256: expect.stringMatching(/^(\w\w:){31}\w\w$/) },
    ]);
    const answers = await Promise.all([1, 2, 3, 4].map(() => redeem(created.json["code"])));
    expect(answers.map(({ status }) => status).toSorted((a, b) => a - b)).toEqual([200, 401, 401, 401]);
    const { token, expiresAt } = answers.find(({ status }) => status === 200)!.json as unknown as contracts.Session;
    expect(await whoIs(token)).toMatchObject({ username: "admin", groups: ["system:masters", "system:authenticated"] });
    expect((expiresAt - Date.now()) / 3_600_000).toBeCloseTo(12, 1);
    const paths = (await audited("user=admin&verb=post")).map(({ requestURI }) => requestURI);
    expect(paths).toEqual([contracts.LOGIN_CODES_PATH, contracts.SESSIONS_PATH]);
    const review = await post("/apis/authentication.k8s.io/v1/tokenreviews", { spec: { token, audiences: ["vault"] } });
    expect(review.json["status"]).toMatchObject({ error: expect.stringContaining("audience") });
  });

  it("yields no session that outlives its credential or its user", async () => {
    const first = await logIn(bearer(await addUser("alice", 600)));
    expect(first.expiresAt).toBeLessThanOrEqual(Date.now() + 600_000);
    const second = await logIn(bearer(first.token));
    expect(second.expiresAt).toBe(first.expiresAt);
    const unused = await codeFor(bearer(second.token));
    await send(`${ACCOUNTS}/alice`, { method: "DELETE" });
    await post(ACCOUNTS, { metadata: { name: "alice" } });
    expect([await whoIs(second.token), (await redeem(unused)).status]).toEqual([401, 401]);
  });

  it("is refused to nodes, components, and impersonated and anonymous users", async () => {
    const statusOf = async (as: SendOptions) => (await post(contracts.LOGIN_CODES_PATH, undefined, as)).status;
    for (const as of ["node", "scheduler", "apiserver-client"]) expect(await statusOf({ as })).toBe(403);
    expect(await statusOf({ headers: { "impersonate-user": "bob" } })).toBe(403);
    expect(await statusOf({ as: "" })).toBe(401);
  });

  it("comes with a certificate that all servers present for a name of the loopback address", async () => {
    const request = async () => (await post(`${contracts.LOGIN_CODES_PATH}?loopback=true`)).json["loopback"];
    const [first, second] = (await Promise.all([request(), request()])) as { host: string; sha256: string }[];
    expect(second).toEqual(first);
    const presented = async (servername: string): Promise<string> => {
      const socket = connect({ host: "127.0.0.1", port: server.ports.rest, servername, rejectUnauthorized: false });
      await once(socket, "secureConnect");
      const { fingerprint256 } = socket.getPeerCertificate();
      socket.destroy();
      return fingerprint256;
    };
    await vi.waitFor(async () => expect(await presented(first!.host)).toBe(first!.sha256), WAIT);
    expect(await presented("localhost")).not.toBe(first!.sha256);
  });

  it("is required in the body", async () => {
    for (const body of [undefined, 1, { code: {} }, { issuer: "x" }]) {
      expect((await post(contracts.SESSIONS_PATH, body, { as: "" })).status).toBe(400);
    }
  });
});

it("exchanges the code of an OIDC issuer for its ID token, which ends with a revocation or the issuer", async () => {
  const ca = await createCa("issuer CA");
  const { publicKey, privateKey } = await generateKeyPair("ES256");
  const keys = [await exportJWK(publicKey)];
  const issuer = createServer(
    await issue({ ca, cn: "issuer", sans: ["127.0.0.1"], server: true }),
    (request, response) => {
      void text(request).then(async (body) => {
        const form = new URLSearchParams(body);
        if (request.url === "/token" && form.get("code_verifier") !== "right") response.statusCode = 400;
        const claims = { iss: url, aud: form.get("code") === "foreign" ? "other" : "tri", sub: "carol", exp: 4e9 };
        const token = await new SignJWT(claims).setIssuedAt().setProtectedHeader({ alg: "ES256" }).sign(privateKey);
        const endpoints = { jwks_uri: url, authorization_endpoint: `${url}/auth`, token_endpoint: `${url}/token` };
        response.end(JSON.stringify({ issuer: url, ...endpoints, keys, id_token: token }));
      });
    },
  );
  await once(issuer.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void issuer.close());
  const url = `https://127.0.0.1:${(issuer.address() as AddressInfo).port}`;
  const claimMappings = { username: { claim: "sub", prefix: "oidc:" } };
  const jwt = [{ issuer: { url, audiences: ["tri"], certificateAuthority: ca.cert }, claimMappings }];
  const config = JSON.stringify({ apiVersion: "apiserver.config.k8s.io/v1", kind: "AuthenticationConfiguration", jwt });
  const configure = (value: string) =>
    send(`/api/v1/namespaces/kube-system/configmaps/${contracts.SETTINGS_CONFIGMAP.name}`, {
      method: "PATCH",
      headers: { "content-type": "application/merge-patch+json" },
      body: { data: { "authentication.config": value } },
    });
  await configure(config);
  const issuers = [{ url, clientId: "tri", authorizationEndpoint: `${url}/auth` }];
  await vi.waitFor(
    async () => expect((await send(contracts.LOGIN_OPTIONS_PATH, { as: "" })).json).toEqual({ issuers }),
    WAIT,
  );
  const grant = { issuer: url, code: "c", codeVerifier: "right", redirectUri: "https://here/ui/login" };
  const exchange = (change: object) => post(contracts.SESSIONS_PATH, { ...grant, ...change }, { as: "" });
  const session = (await exchange({})).json as unknown as contracts.Session;
  expect([session.expiresAt, await whoIs(session.token)]).toMatchObject([4e12, { username: "oidc:carol" }]);
  for (const change of [{ codeVerifier: "wrong" }, { code: "foreign" }, { issuer: "https://elsewhere" }]) {
    expect((await exchange(change)).status).toBe(401);
  }

  const derived = await logIn(bearer(session.token));
  expect((await send(contracts.CREDENTIALS_PATH)).text).toContain('"kind":"oidc","user":"oidc:carol"');
  await post(`${contracts.REVOCATIONS_PATH}?user=oidc:carol`);
  expect([await whoIs(session.token), await whoIs(derived.token)]).toEqual([401, 401]);
  const later = await logIn(bearer((await exchange({})).json["token"] as string));
  const client = await openSocket(later.token);
  await configure("");
  await client.closed;
  expect(await whoIs(later.token)).toBe(401);
});

describe("a socket of watches", () => {
  it("authorizes, audits, resumes and stops each watch", async () => {
    const client = await openSocket((await logIn(bearer(await addUser("bob")))).token);
    expect(client.socket.protocol).toBe(contracts.WATCH_PROTOCOL);
    const { json: first } = await post(MAPS, { metadata: { name: "a" } });
    const { resourceVersion } = first["metadata"] as api.KubeObject["metadata"];
    const named = (name: string) => ({ type: "ADDED", object: { metadata: { name } } });
    client.request({ id: 1, path: MAPS });
    client.request({ id: 2, path: `${MAPS}&resourceVersion=${resourceVersion}`, table: true });
    client.request({ id: 3, path: "/api/v1/namespaces/other/secrets" });
    client.request({ id: 4, path: "/api/v1/namespaces/shop/secrets?timeoutSeconds=1" });
    client.request({ id: 5, path: "/api/v1/namespaces/shop/pods/a/exec" });
    await client.expect(1, [named("a")]);
    await client.expect(3, [{ type: "ERROR", object: { code: 403 } }]);
    await client.expect(5, [{ type: "ERROR", object: { code: 404 } }]);
    client.request({ id: 1, stop: true });
    await client.expect(4, [{ type: "END" }]);
    await post(MAPS, { metadata: { name: "b" } });
    await client.expect(2, [{ object: { kind: "Table", rows: [{ object: { metadata: { name: "b" } } }] } }]);
    expect(client.of(1)).toHaveLength(1);
    const events = await audited(`resource=secrets&user=system:serviceaccount:${contracts.USERS_NAMESPACE}:bob`);
    const results = events.map(({ objectRef, responseStatus }) => `${objectRef?.namespace} ${responseStatus?.code}`);
    expect(new Set(results)).toEqual(new Set(["other 403", "shop 200"]));
    await send(`${ACCOUNTS}/bob`, { method: "DELETE" });
    await client.closed;
  });

  it("limits its watches, and closes after a malformed or large message", async () => {
    const { token } = await logIn();
    const client = await openSocket(token);
    for (let id = 1; id <= 501; id++) client.request({ id, path: "/api/v1/namespaces/other/pods" });
    await client.expect(501, [{ type: "ERROR", object: { code: 429 } }]);
    expect(client.of(500)).toEqual([]);
    client.socket.send("null");
    await client.closed;
    expect(client.of(0).at(-1)).toMatchObject({ type: "ERROR", object: { code: 400 } });
    const second = await openSocket(token);
    second.request({ id: 1, path: "x".repeat(20_000) });
    await second.closed;
    const seats = /^apiserver_longrunning_requests\S* 0$/m;
    await vi.waitFor(async () => expect((await send("/metrics")).text).toMatch(seats), WAIT);
  });

  it("closes when a watch loses its permission", async () => {
    const client = await openSocket(await addUser("gina"));
    client.request({ id: 1, path: "/api/v1/namespaces/shop/serviceaccounts" });
    await client.expect(1, [{ type: "ADDED" }]);
    await send("/apis/rbac.authorization.k8s.io/v1/namespaces/shop/rolebindings/gina", { method: "DELETE" });
    await client.closed;
  });

  it("closes when its token expires", async () => {
    const client = await openSocket(await addUser("brief", 3));
    await client.closed;
  });

  it("closes when the server stops", async () => {
    const other = await startServer();
    const call = (path: string, body?: unknown) => sendTo(other.dir, other.ports.rest, path, { method: "POST", body });
    const { json } = await call(contracts.SESSIONS_PATH, (await call(contracts.LOGIN_CODES_PATH)).json);
    const client = await openSocket(json["token"] as string, other);
    const stopped = other.stop();
    expect(await client.closed).toBe(1000);
    await stopped;
  });
});

it("drops managedFields from lists and watches on request", async () => {
  const path = MAPS.replace("shop", "other");
  const { json } = await post(path, { metadata: { name: "a" }, data: { managedFields: "é" } });
  const { managedFields, ...metadata } = json["metadata"] as api.KubeObject["metadata"];
  expect(managedFields).toHaveLength(1);
  const list = await send(path, { headers: { accept: "application/json;drop=metadata.managedFields" } });
  expect(list.json["items"]).toEqual([{ ...json, metadata }]);
  expect((await send(path)).json["items"]).toEqual([json]);
  const client = await openSocket((await logIn()).token);
  client.request({ id: 1, path, dropManagedFields: true });
  client.request({ id: 2, path, dropManagedFields: true, table: true });
  await client.expect(1, [{}]);
  await client.expect(2, [{}]);
  expect(client.of(1)[0]!.object).toEqual({ ...json, metadata });
  expect(JSON.stringify(client.of(2))).not.toContain("fieldsV1");
});

it("reports the namespaces of a caller", async () => {
  const own = await send(contracts.NAMESPACES_PATH, bearer(await addUser("dave")));
  expect(own.json).toEqual({ all: false, namespaces: ["shop"] });
  expect((await send(contracts.NAMESPACES_PATH)).json).toEqual({
    all: true,
    namespaces: expect.arrayContaining(["other"]),
  });
});

it("diagnoses objects with the caller's permissions", async () => {
  const as = bearer(await addUser("erin"));
  await post("/api/v1/namespaces/shop/services", {
    metadata: { name: "db" },
    spec: { selector: { a: "b" }, ports: [{ port: 1 }] },
  });
  await post("/api/v1/nodes", { metadata: { name: "n" } });
  const why = (query: string, options?: SendOptions) => send(`${contracts.WHY_PATH}?${query}`, options);
  const service = { object: "service/db", healthy: false };
  expect((await why("namespace=shop&object=deployments.apps/none&object=services/db", as)).json).toMatchObject({
    items: [service],
  });
  expect((await why("namespace=shop&object=nodes/n&object=services/db")).json).toMatchObject({
    items: [{ object: "node/n" }, service],
  });
  expect((await why("object=nodes/n")).status).toBe(200);
  for (const query of ["object=nodes/n", "namespace=other&object=pods/x"])
    expect((await why(query, as)).status).toBe(403);
  for (const query of ["", "object=pods/x", "object=x", "object=nodes/n&".repeat(51)])
    expect((await why(query)).status).toBe(400);
});

it("reports the servers to administrators only", async () => {
  const { json } = await send(contracts.CLUSTER_PATH, bearer((await logIn()).token));
  const certificates = expect.arrayContaining([{ name: "apiserver", notAfter: expect.any(Number) }]);
  expect(json).toMatchObject({ server: "s1", servers: [{ name: "s1", raft: { role: "leader" }, certificates }] });
  expect((await send(contracts.CLUSTER_PATH, bearer(await addUser("frank")))).status).toBe(403);
  expect((await send(`${contracts.CLUSTER_PATH}/local`)).status).toBe(403);
  const monitoring = { "impersonate-user": "prometheus", "impersonate-group": "system:monitoring" };
  expect((await send(contracts.CLUSTER_PATH, { headers: monitoring })).status).toBe(200);
});
