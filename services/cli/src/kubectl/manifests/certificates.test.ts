import { SECRETS } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import type { ApiClient } from "@trireme/client";
import { expect, it } from "vitest";
import { certificateNote } from "./certificates.ts";

const ISSUER = "https://acme.example/directory";
const ingress = {
  kind: "Ingress",
  metadata: { name: "web", namespace: "shop", annotations: { "kubernetes.io/tls-acme": "true" } },
  spec: { tls: [{ hosts: ["shop.example.com"], secretName: "web-tls" }], rules: [{ host: "shop.example.com" }] },
};

function noteFor(issuer: string, secretError?: "NotFound" | "Forbidden"): Promise<string | undefined> {
  const resource = (wanted: unknown) => ({
    async get() {
      if (wanted === SECRETS && secretError) throw new TriremeError(secretError, "web-tls");
      return { data: { "ingress.acme-directory": issuer } };
    },
  });
  return certificateNote({ resource } as unknown as ApiClient, [ingress]);
}

it("names the host without a certificate and the command that explains it", async () => {
  expect(await noteFor(ISSUER, "NotFound")).toMatch(/shop\.example\.com yet.*tri why ingress\/web -n shop/);
});

it("returns no note with a certificate, without an issuer, or without access", async () => {
  expect(await noteFor(ISSUER)).toBeUndefined();
  expect(await noteFor("", "NotFound")).toBeUndefined();
  expect(await noteFor(ISSUER, "Forbidden")).toBeUndefined();
});
