/**
 * Goal: an approved CertificateSigningRequest gets a certificate that the API accepts. Method: a complete apiserver.
 */
import { X509Certificate } from "node:crypto";
import { createRequest, createSigningKey, writeKeyPair } from "@trireme/pki";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { type ServerFixture, sendTo, startServer } from "../../../testing/server-fixture.ts";

const PATH = "/apis/certificates.k8s.io/v1/certificatesigningrequests";

let server: ServerFixture;
beforeAll(async () => {
  server = await startServer();
});
afterAll(() => server.stop());

interface Request {
  readonly code?: number;
  readonly message?: string;
  readonly status: { readonly conditions?: { type: string; message?: string }[]; readonly certificate?: string };
  readonly spec: object;
}

async function send(method: string, path: string, body?: unknown, as = "admin"): Promise<Request> {
  const headers = { "content-type": method === "PATCH" ? "application/merge-patch+json" : "application/json" };
  const { json } = await sendTo(server.dir, server.ports.rest, path, { method, as, body, headers });
  return json as unknown as Request;
}

function requestOf(name: string, pem: string, spec: object = {}): object {
  const request = Buffer.from(pem).toString("base64");
  const usages = ["client auth"];
  const signerName = "kubernetes.io/kube-apiserver-client";
  return {
    apiVersion: "certificates.k8s.io/v1",
    kind: "CertificateSigningRequest",
    metadata: { name },
    spec: { request, signerName, usages, ...spec },
  };
}

const decide = (name: string, type: "Approved" | "Denied"): Promise<Request> =>
  send("PATCH", `${PATH}/${name}/approval`, { status: { conditions: [{ type, status: "True", reason: "Test" }] } });
const get = (name: string): Promise<Request> => send("GET", `${PATH}/${name}`);

describe("a certificate request", () => {
  it("is signed after its approval, and the certificate authenticates its user", async () => {
    const key = await createSigningKey();
    const pem = await createRequest({ cn: "jane", o: "developers" }, key);
    const created = await send("POST", PATH, requestOf("jane", pem, { username: "other", expirationSeconds: 3600 }));
    expect(created.spec).toMatchObject({ username: "admin", groups: ["system:masters", "system:authenticated"] });
    await decide("jane", "Approved");
    const cert = await vi.waitFor(async () => {
      const { certificate } = (await get("jane")).status;
      expect(certificate).toBeDefined();
      return Buffer.from(certificate!, "base64").toString();
    }, 30_000);
    const { validFrom, validTo } = new X509Certificate(cert);
    expect(Date.parse(validTo) - Date.parse(validFrom), "is backdated by five minutes").toBe(65 * 60_000);
    const review = { apiVersion: "authentication.k8s.io/v1", kind: "SelfSubjectReview" };
    const path = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
    writeKeyPair(server.dir, "jane", { cert, key });
    expect((await send("POST", path, review, "jane")).status).toMatchObject({
      userInfo: { username: "jane", groups: ["developers", "system:authenticated"] },
    });
  });

  it("fails for names of the cluster's components", async () => {
    const pem = await createRequest({ cn: "x", o: "system:apiservers" }, await createSigningKey());
    await send("POST", PATH, requestOf("component", pem));
    await decide("component", "Approved");
    await vi.waitFor(async () => {
      const { conditions = [] } = (await get("component")).status;
      expect(conditions.map(({ type }) => type)).toEqual(["Approved", "Failed"]);
      expect(conditions[1]!.message).toContain('"system:apiservers" is reserved');
    }, 30_000);
  });

  it("is rejected for administrators and without a valid request", async () => {
    const pem = await createRequest({ cn: "x", o: "system:masters" }, await createSigningKey());
    expect(await send("POST", PATH, requestOf("root", pem))).toMatchObject({
      code: 403,
      message: expect.stringContaining("signer with system:masters group is not allowed") as string,
    });
    expect((await send("POST", PATH, requestOf("none", "nothing"))).code).toBe(422);
  });

  it("keeps its decision and its content", async () => {
    const pem = await createRequest({ cn: "x" }, await createSigningKey());
    await send("POST", PATH, requestOf("kept", pem));
    expect((await decide("kept", "Denied")).status.conditions).toMatchObject([{ type: "Denied" }]);
    expect((await decide("kept", "Approved")).message).toContain('may not remove a condition of type "Denied"');
    const changed = await send("PATCH", `${PATH}/kept`, { spec: { usages: ["server auth"] }, status: {} });
    expect(changed).toMatchObject({ spec: { usages: ["client auth"] }, status: { conditions: [{ type: "Denied" }] } });
  });
});
