import { type Ingress, PROXY_PREFIX, type Secret } from "@trireme/api";
import { LOGINS_FORMAT, NGINX_PREFIX } from "@trireme/contracts";
import { createCa, issue, validityOf } from "@trireme/pki";
import { secretWith } from "@trireme/release";
import { expect, it } from "vitest";
import { requiredContent } from "./proxy-secret.ts";

const { cert, key } = await issue({ ca: await createCa("ca"), cn: "origin", sans: ["example.com"], server: true });
const { fromMs, toMs } = validityOf(cert);

const stored = (value: string): Secret => secretWith("ORIGIN", btoa(value));
const certificate = stored(cert + key);

function ingress(spec: Ingress["spec"] = {}, annotations: Record<string, string> = {}): Ingress {
  return { apiVersion: "networking.k8s.io/v1", kind: "Ingress", metadata: { name: "web", annotations }, spec };
}

const serving = (host: string): Ingress => ingress({ tls: [{ hosts: [host], secretName: "origin" }] });

it("accepts any value if no Ingress uses it", () => {
  expect(requiredContent([], stored("text"), fromMs)).toBeUndefined();
});

it("rejects a certificate for only some of the names", () => {
  expect(requiredContent([serving("example.com"), serving("example.com")], certificate, fromMs)).toBeUndefined();
  expect(requiredContent([serving("example.com"), serving("www.example.com")], certificate, fromMs)).toBe(
    "an unexpired certificate for example.com, www.example.com, or first deploy the project without www.example.com",
  );
});

it("rejects a certificate for other names, an expired one, and one without its key", () => {
  expect(requiredContent([serving("example.org")], certificate, fromMs)).toContain("certificate for example.org");
  expect(requiredContent([serving("example.com")], certificate, toMs)).toContain("unexpired certificate");
  expect(requiredContent([serving("example.com")], stored(cert), fromMs)).toContain("private key");
});

it("rejects a certificate that is not valid yet", () => {
  expect(requiredContent([serving("example.com")], certificate, fromMs - 1)).toContain("valid now");
});

it("checks the hosts of the rules if the TLS entry has none", () => {
  const routing = (host: string): Ingress => ingress({ tls: [{ secretName: "origin" }], rules: [{ host }] });
  expect(requiredContent([routing("example.com")], certificate, fromMs)).toBeUndefined();
  expect(requiredContent([routing("example.org")], certificate, fromMs)).toContain("example.org");
});

it("requires logins only of the Secret that holds them", () => {
  const protectedBy = (secret: string): Ingress =>
    ingress({}, { [`${NGINX_PREFIX}auth-secret`]: secret, [`${PROXY_PREFIX}logins`]: "true" });
  expect(requiredContent([protectedBy("origin")], stored("ada:sesame"), fromMs)).toBeUndefined();
  expect(requiredContent([protectedBy("origin")], stored("sesame"), fromMs)).toBe(LOGINS_FORMAT);
  expect(requiredContent([protectedBy("login"), serving("example.com")], certificate, fromMs)).toBeUndefined();
});
