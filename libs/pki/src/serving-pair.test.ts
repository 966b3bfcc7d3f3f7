import { generateKeyPairSync } from "node:crypto";
import { expect, it } from "vitest";
import { createCa, sign } from "./ca.ts";
import { servingPair } from "./serving-pair.ts";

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
