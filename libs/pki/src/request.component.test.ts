import { execFileSync } from "node:child_process";
import { X509Certificate, createPrivateKey } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { describe, expect, it, onTestFinished } from "vitest";
import {
  createCa,
  createRequest,
  createSigningKey,
  fingerprintOf,
  issue,
  parseRequest,
  publicKeyOf,
  resign,
  sign,
  validityOf,
} from "./ca.ts";
import { writeKeyPair } from "./files.ts";
import { hostIdOf } from "./node-identities.ts";

const pemOf = (der: Buffer): string =>
  `-----BEGIN CERTIFICATE REQUEST-----\n${der.toString("base64")}\n-----END CERTIFICATE REQUEST-----\n`;

const P256 = "ec -pkeyopt ec_paramgen_curve:P-256";

function openssl(args: string, input = ""): string {
  return execFileSync("openssl", args.split(" "), { input, encoding: "utf8", stdio: "pipe" });
}

/** Creates a request with another implementation. */
function opensslRequest(newKey: string): string {
  return openssl(`req -new -nodes -keyout /dev/null -subj /O=b/O=c/CN=a -newkey ${newKey}`);
}

/** Changes the last byte of a request, which belongs to the signature. */
function forged(text: string): string {
  const der = Buffer.from(text.split("\n").slice(1, -2).join(""), "base64");
  der[der.length - 1]! ^= 1;
  return pemOf(der);
}

describe("a certificate request", () => {
  it("contains the subject, and its key gets the certificate", async () => {
    const key = await createSigningKey();
    const text = await createRequest({ cn: "system:node:a", o: "system:nodes", sans: ["10.0.0.1", "a"] }, key);
    const request = await parseRequest(text);
    expect(request).toMatchObject({ cn: "system:node:a", o: ["system:nodes"], sans: ["10.0.0.1", "a"] });
    expect(request.publicKey.equals(publicKeyOf(key))).toBe(true);
    const ca = await createCa("ca");
    const subject = { ca, cn: "system:node:a", o: "system:nodes", ou: hostIdOf(request.publicKey), client: true };
    const cert = new X509Certificate(await sign(subject, request.publicKey));
    expect(cert.checkPrivateKey(createPrivateKey(key))).toBe(true);
    expect(cert.verify(new X509Certificate(ca.cert).publicKey)).toBe(true);
    expect(cert.subject).toContain(`OU=${hostIdOf(publicKeyOf(key))}`);
  });

  it("is rejected if it is malformed or not signed with its own key", async () => {
    await expect(parseRequest("nonsense")).rejects.toThrow("failed to parse");
    const text = await createRequest({ cn: "a" }, await createSigningKey());
    await expect(parseRequest(forged(text))).rejects.toThrow("not signed with its own key");
    await expect(parseRequest(opensslRequest(`${P256} -sha224`))).rejects.toThrow("algorithm is not supported");
  });

  it("is accepted by openssl", async () => {
    const text = await createRequest({ cn: "a", sans: ["10.0.0.1", "fd00::1", "a"] }, await createSigningKey());
    expect(openssl("req -verify -noout -text", text)).toContain(
      "IP Address:10.0.0.1, IP Address:FD00:0:0:0:0:0:0:1, DNS:a",
    );
  });

  it("is rejected quickly if it exploits slow parsers", async () => {
    const headers = `-----BEGIN X-----\na: b\n${" a: b\n".repeat(200)}!`;
    const spaces = `-----BEGIN CERTIFICATE REQUEST-----${" ".repeat(8000)}!`;
    const nested = Array.from({ length: 1400 }, (_, i) => [0x30, 0x82, (5600 - 4 * i) >> 8, (5600 - 4 * i) & 0xff]);
    const endless = Array.from({ length: 2900 }, () => [0x30, 0x80]);
    const texts = [nested, endless].map((bytes) => pemOf(Buffer.from(bytes.flat())));
    for (const text of [headers, Buffer.from(headers).toString("base64"), spaces, ...texts]) {
      await expect(parseRequest(text)).rejects.toThrow("failed to parse");
    }
  });

  it.each([
    "rsa:2048",
    "rsa:2048 -sha512",
    "rsa:2048 -sha384 -sigopt rsa_padding_mode:pss",
    "ec -pkeyopt ec_paramgen_curve:P-384 -sha384",
    "ed25519",
  ])("with the key %s is accepted only for users", async (newKey) => {
    const text = opensslRequest(`${newKey} -addext subjectAltName=DNS:a,IP:10.0.0.1,email:a@b,URI:spiffe://a`);
    await expect(parseRequest(text)).rejects.toThrow("keys must be EC P-256");
    await expect(parseRequest(forged(text), "any")).rejects.toThrow("not signed with its own key");
    const { publicKey, ...names } = await parseRequest(text, "any");
    expect(names).toEqual({ cn: "a", o: ["b", "c"], sans: ["a", "10.0.0.1", "a@b", "spiffe://a"] });
    const cert = await sign({ ca: await createCa("ca"), cn: "a", client: true }, publicKey);
    expect(new X509Certificate(cert).publicKey.export({ type: "spki", format: "pem" })).toBe(
      openssl("req -noout -pubkey", text),
    );
  });

  it("is rejected if it is too long", async () => {
    const sans = Array.from({ length: 500 }, (_, i) => `host-with-a-long-name-${i}`);
    const huge = await createRequest({ cn: "a", sans }, await createSigningKey());
    await expect(parseRequest(huge)).rejects.toThrow("at most 8192 are allowed");
  });

  it("cannot request a CA certificate", async () => {
    const { publicKey } = await parseRequest(
      opensslRequest(`${P256} -addext basicConstraints=CA:true -addext keyUsage=keyCertSign`),
    );
    const cert = new X509Certificate(await sign({ ca: await createCa("ca"), cn: "a", client: true }, publicKey));
    expect(cert.ca).toBe(false);
  });

  it("identifies the machine by its key", async () => {
    const a = await createSigningKey();
    const b = await createSigningKey();
    expect(hostIdOf(publicKeyOf(a))).toMatch(/^[0-9a-f]{32}$/);
    expect(hostIdOf(publicKeyOf(a))).not.toBe(hostIdOf(publicKeyOf(b)));
  });

  it("is renewed with the same key, subject, names and usages, only by its own CA", async () => {
    const ca = await createCa("ca");
    const subject = { cn: "system:node:a", o: "system:nodes", ou: "host", sans: ["10.0.0.1", "a"] };
    const { cert, key } = await issue({ ca, ...subject, server: true, client: true, days: 1 });
    const before = new X509Certificate(cert);
    const after = new X509Certificate(await resign(cert, ca));
    for (const field of ["subject", "issuer", "subjectAltName", "keyUsage", "ca"] as const) {
      expect(after[field]).toEqual(before[field]);
    }
    expect(after.checkPrivateKey(createPrivateKey(key))).toBe(true);
    expect(after.verify(new X509Certificate(ca.cert).publicKey)).toBe(true);
    expect(after.serialNumber).not.toBe(before.serialNumber);
    const { fromMs, toMs } = validityOf(await resign(cert, ca));
    expect((toMs - fromMs) / 86_400_000).toBeGreaterThan(364);
    await expect(resign(cert, await createCa("ca"))).rejects.toThrow("is not a leaf certificate of ca");
    await expect(resign(ca.cert, ca)).rejects.toThrow("is not a leaf certificate");
  });

  it("has the same fingerprint as in openssl", async () => {
    const { cert } = await createCa("ca");
    expect(fingerprintOf(cert)).toBe(new X509Certificate(cert).fingerprint256.replaceAll(":", "").toLowerCase());
  });
});

it.each([
  'x"system:masters"',
  "\\system:masters",
  `#0c0e${Buffer.from("system:masters").toString("hex")}`,
  "a, O=b+CN=c",
])("a certificate has the name %s without decoding", async (name) => {
  const { cert } = await issue({ ca: await createCa("ca"), cn: name, o: name, client: true });
  expect(new X509Certificate(cert).toLegacyObject().subject).toEqual({ O: name, CN: name });
});

it("issues and renews certificates that pass strict verification", async () => {
  const dir = mkdtempSync(`${tmpdir()}/strict-`);
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const ca = await createCa("ca");
  writeKeyPair(dir, "ca", ca);
  const verify = (cert: string): string => openssl(`verify -x509_strict -CAfile ${dir}/ca.crt`, cert);
  const { cert } = await issue({ ca, cn: "a", sans: ["a"], server: true });
  for (const one of [cert, await resign(cert, ca)]) expect(verify(one)).toBe("stdin: OK\n");
});

it("rejects a request for an unsupported type of name", async () => {
  const text = opensslRequest(`${P256} -addext subjectAltName=RID:1.2.3`);
  await expect(parseRequest(text)).rejects.toThrow("failed to parse");
});
