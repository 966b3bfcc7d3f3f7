import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type IncomingHttpHeaders, connect } from "node:http2";
import { status } from "@grpc/grpc-js";
import { APPLY_PATH } from "@trireme/api";
import { SESSIONS_PATH } from "@trireme/contracts";
import { JOIN_PATH, readKeyPair } from "@trireme/pki";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { type ServerFixture, sendTo, startServer } from "../../testing/server-fixture.ts";

const MAP = { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "map" } };
const RBAC = "rbac.authorization.k8s.io";

let server: ServerFixture;
const post = (path: string, body: unknown, headers = {}) =>
  sendTo(server.dir, server.ports.rest, path, { method: "POST", body, headers });
const apply = (body: unknown, headers = {}) => post(`${APPLY_PATH}?fieldManager=test&dryRun=All`, body, headers);

beforeAll(async () => {
  server = await startServer();
  for (const [name, verbs] of Object.entries({ reader: ["get", "list"], writer: ["create", "patch"] })) {
    const metadata = { name };
    const base = `/apis/${RBAC}/v1/namespaces/default`;
    await post(`${base}/roles`, { metadata, rules: [{ verbs, apiGroups: [""], resources: ["configmaps"] }] });
    const roleRef = { apiGroup: RBAC, kind: "Role", name };
    await post(`${base}/rolebindings`, { metadata, roleRef, subjects: [{ kind: "User", name }] });
  }
});
afterAll(() => server.stop());

describe.each(["nobody", "reader"])("the user %s", (user) => {
  /** Returns the headers of the response to a request whose body never arrives. */
  async function withoutBody(port: number, path: string, type: string): Promise<IncomingHttpHeaders> {
    const tls = { ca: readFileSync(`${server.dir}/ca.crt`), ...readKeyPair(server.dir, "admin") };
    const session = connect(`https://127.0.0.1:${port}`, tls);
    onTestFinished(() => session.destroy());
    const stream = session.request({
      ":method": "POST",
      ":path": path,
      "content-type": type,
      "impersonate-user": user,
    });
    const [headers] = await once(stream, "response");
    return headers;
  }

  it("is refused before its manifest is read", async () => {
    const headers = await withoutBody(server.ports.rest, `${APPLY_PATH}?fieldManager=test`, "application/json");
    expect(headers[":status"]).toBe(403);
  });

  it.each(["ManifestService/Apply", "ManifestService/Patch", "DeployService/Deploy"])(
    "is refused and audited before its message to %s is read",
    async (method) => {
      const headers = await withoutBody(server.ports.grpc, `/trireme.api.v1.${method}`, "application/grpc");
      expect(Number(headers["grpc-status"])).toBe(status.PERMISSION_DENIED);
      await expect.poll(server.auditFiles, { timeout: 5000 }).toMatch(new RegExp(`${method}.*"${user}".*"code":403`));
    },
  );
});

it("applies the manifest of a user who may write one kind in one namespace", async () => {
  expect((await apply(MAP, { "impersonate-user": "writer" })).json).toMatchObject({ items: [{ result: "created" }] });
});

it.each(["text/plain", "application/x-www-form-urlencoded", ""])(
  "rejects the media type '%s', which a page of another origin can send",
  async (type) => expect((await apply(MAP, { "content-type": type })).status).toBe(415),
);

it("rejects a manifest with too many values", async () => {
  const { json } = await apply({ ...MAP, padding: Array.from({ length: 600_000 }, () => ({})) });
  expect(json).toMatchObject({ code: 413, message: expect.stringContaining("more than 500000 values") });
});

it("reads large JSON as it does small JSON", async () => {
  const padded = (text: string): Buffer => Buffer.from(text.padEnd(2 * 1024 * 1024));
  expect((await apply(padded(JSON.stringify(MAP)))).json).toMatchObject({ items: [{ result: "created" }] });
  expect((await apply(padded('{"a": 1, "a": 2}'))).json["message"]).toBe('document 1: duplicate field "a"');
});

it.each([JOIN_PATH, SESSIONS_PATH, "/apis/authentication.k8s.io/v1/selfsubjectreviews"])(
  "parses no large body at %s, which needs no role",
  async (path) => expect((await post(path, Buffer.from("{}".padEnd(65 * 1024)))).status).toBe(413),
);
