import { X509Certificate, generateKeyPairSync } from "node:crypto";
import { expect, it } from "vitest";
import { createCa, sign } from "./ca.ts";
import { preferredCertificate, servingCertificate, servingPair } from "./serving-pair.ts";

const ca = await createCa("ca");
const KEYS = {
  rsa: generateKeyPairSync("rsa", { modulusLength: 2048 }),
  ec: generateKeyPairSync("ec", { namedCurve: "P-384" }),
  ed25519: generateKeyPairSync("ed25519"),
  dsa: generateKeyPairSync("dsa", { modulusLength: 2048, divisorLength: 256 }),
};

it.each([
  ["rsa", "pkcs1", true],
  ["rsa", "pkcs8", true],
  ["ec", "sec1", true],
  ["ec", "pkcs8", true],
  ["ed25519", "pkcs8", true],
  ["dsa", "pkcs8", false],
] as const)("a key of type %s in %s is usable: %s", async (algorithm, type, isUsable) => {
  const { privateKey, publicKey } = KEYS[algorithm];
  const cert = await sign({ ca, cn: "a", server: true }, publicKey.export({ type: "spki", format: "der" }));
  const pem = privateKey.export({ type, format: "pem" }).toString();
  expect(servingPair(cert, `Bag Attributes\n${pem}`) !== undefined).toBe(isUsable);
  if (!isUsable) expect(servingPair(cert, pem.replaceAll("PRIVATE", "RSA PRIVATE"))).toBeUndefined();
});

it("rejects oversized chains", () => {
  expect(servingPair(ca.cert.repeat(5), ca.key)).toBeDefined();
  expect(servingPair(ca.cert.repeat(200), ca.key)).toBeUndefined();
});

it("throws for no damaged certificate, and returns only valid times", async () => {
  const { privateKey, publicKey } = KEYS.ed25519;
  const request = { ca, cn: "a", sans: ["a.test"], server: true };
  const { raw } = new X509Certificate(await sign(request, publicKey.export({ type: "spki", format: "der" })));
  const key = privateKey.export({ type: "pkcs8", format: "pem" }).toString();
  const usable = [...raw.keys()].flatMap((index) => {
    const damaged = Buffer.from(raw.with(index, 0x7f)).toString("base64");
    const pem = `-----BEGIN CERTIFICATE-----\n${damaged}\n-----END CERTIFICATE-----\n${key}`;
    return servingCertificate({ pem: btoa(pem) }) ?? [];
  });
  expect(usable.flatMap(({ hosts }) => [...hosts])).toContain("a.test");
  expect(usable.map(({ fromMs, toMs }) => toMs - fromMs)).not.toContainEqual(Number.NaN);
});

it("prefers a user's certificate for a host, but not for a shared wildcard", () => {
  const own = { pem: "own", hosts: new Set(["*.shop.test"]), fromMs: 0, toMs: 1 };
  const shared = { ...own, pem: "shared" };
  expect(preferredCertificate({ host: "www.shop.test", isAutomatic: false }, own, shared)).toBe(own);
  expect(preferredCertificate({ host: "*.shop.test", isAutomatic: false }, own, shared)).toBe(shared);
});
