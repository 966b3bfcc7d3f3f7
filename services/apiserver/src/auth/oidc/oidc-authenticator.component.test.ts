import { once } from "node:events";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { Problems } from "@trireme/api";
import { readAuthenticationConfig } from "@trireme/api-machinery";
import { ManualClock } from "@trireme/base";
import { createCa, issue } from "@trireme/pki";
import { silentLogger } from "@trireme/telemetry";
import { SignJWT, exportJWK, generateKeyPair } from "jose";
import { expect, it, onTestFinished } from "vitest";
import { OidcAuthenticator } from "./oidc-authenticator.ts";

const ALICE = { name: "oidc:alice", groups: ["system:authenticated"] };

async function startIssuer(isTrusted = true) {
  const ca = await createCa("test CA");
  const state = { keys: [] as object[], fetches: 0, isDown: false };
  const pair = await issue({ ca, cn: "issuer", sans: ["127.0.0.1"], server: true });
  const server = createServer(pair, ({ url: path }, response) => {
    if (path === "/keys") state.fetches++;
    response.statusCode = state.isDown ? 503 : 200;
    response.end(JSON.stringify(path === "/keys" ? { keys: state.keys } : { issuer: url, jwks_uri: `${url}/keys` }));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const issuer = { url, audiences: ["tri"], ...(isTrusted ? { certificateAuthority: ca.cert } : {}) };
  const jwt = [{ issuer, claimMappings: { username: { claim: "sub", prefix: "oidc:" } } }];
  const head = { apiVersion: "apiserver.config.k8s.io/v1", kind: "AuthenticationConfiguration" };
  const config = readAuthenticationConfig({ ...head, jwt }, new Problems());
  const clock = new ManualClock();
  /** Publishes a new key instead of the previous one, and returns a token that it has signed. */
  const rotate = async (kid: string): Promise<string> => {
    const { publicKey, privateKey } = await generateKeyPair("ES256");
    state.keys = [{ ...(await exportJWK(publicKey)), kid }];
    const claims = { iss: url, aud: "tri", sub: "alice", exp: clock.now() / 1000 + 3600 };
    return new SignJWT(claims).setProtectedHeader({ alg: "ES256", kid }).sign(privateKey);
  };
  return { state, clock, rotate, oidc: new OidcAuthenticator(() => config, clock, silentLogger) };
}

it("follows a key rotation, and limits the fetches for unknown keys", async () => {
  const { state, clock, rotate, oidc } = await startIssuer();
  const old = await rotate("1");
  expect(await oidc.authenticate(old)).toEqual(ALICE);
  const rotated = await rotate("2");
  expect(await oidc.authenticate(rotated)).toMatch(/no applicable key/);
  expect(state.fetches).toBe(1);
  clock.advance(10_000);
  expect(await oidc.authenticate(rotated)).toEqual(ALICE);
  expect(await oidc.authenticate(old)).toMatch(/no applicable key/);
});

it("drops a withdrawn key after five minutes", async () => {
  const { state, clock, rotate, oidc } = await startIssuer();
  const token = await rotate("1");
  expect(await oidc.authenticate(token)).toEqual(ALICE);
  state.keys = [];
  clock.advance(301_000);
  expect(await oidc.authenticate(token)).toMatch(/no applicable key/);
});

it("keeps the keys while the issuer is down, until the token expires", async () => {
  const { state, clock, rotate, oidc } = await startIssuer();
  const token = await rotate("1");
  await oidc.authenticate(token);
  state.isDown = true;
  clock.advance(3_599_000);
  expect(await oidc.authenticate(token)).toEqual(ALICE);
  clock.advance(2000);
  expect(await oidc.authenticate(token)).toMatch(/expired/);
});

it("rejects an issuer whose certificate is not trusted", async () => {
  const { rotate, oidc } = await startIssuer(false);
  expect(await oidc.authenticate(await rotate("1"))).toMatch(/failed to fetch its keys: .*certificate/);
});
