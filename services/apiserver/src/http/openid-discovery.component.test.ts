/** Goal: external services can verify ServiceAccount tokens. Method: verify one using only the published documents. */
import { createPublicKey, verify, type webcrypto } from "node:crypto";
import { afterAll, beforeAll, expect, it } from "vitest";
import { type ServerFixture, sendTo, startServer } from "../../testing/server-fixture.ts";

let server: ServerFixture;
beforeAll(async () => {
  server = await startServer();
});
afterAll(() => server.stop());

const send = async (path: string, body?: object): Promise<Record<string, unknown>> =>
  (await sendTo(server.dir, server.ports.rest, path, body === undefined ? {} : { method: "POST", body })).json;

it("the published keys verify the tokens of ServiceAccounts", async () => {
  const { issuer, jwks_uri: uri } = (await send("/.well-known/openid-configuration")) as Record<string, string>;
  const created = await send("/api/v1/namespaces/default/serviceaccounts/default/token", {});
  const [head, claims, signature] = (created["status"] as { token: string }).token.split(".") as [
    string,
    string,
    string,
  ];
  const decode = (part: string): unknown => JSON.parse(Buffer.from(part, "base64url").toString());
  expect(decode(claims)).toMatchObject({ iss: issuer, sub: "system:serviceaccount:default:default" });
  const { keys } = (await send(new URL(uri!).pathname)) as { keys: (webcrypto.JsonWebKey & { kid: string })[] };
  const key = keys.find(({ kid }) => kid === (decode(head) as { kid: string }).kid)!;
  const options = { key: createPublicKey({ key, format: "jwk" }), dsaEncoding: "ieee-p1363" } as const;
  expect(verify("sha256", Buffer.from(`${head}.${claims}`), options, Buffer.from(signature, "base64url"))).toBe(true);
});
