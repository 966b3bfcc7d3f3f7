import { X509Certificate, createECDH, createPrivateKey, hkdfSync } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { PeerCertificate } from "node:tls";
import { type Ca, publicKeyOf, selfSigned } from "./ca.ts";
import { readCa, writeChanged, writeKeyPair } from "./files.ts";
import { readTrusted } from "./rotation.ts";
import { sharedFolderOf } from "./shared-folder.ts";

/** Common name of the node CA, which signs only node certificates. */
export const NODE_AUTHORITY = "trireme-node-ca";

/** Base name of the node CA's files: `.crt` in a server's PKI directory, `.key` in its shared directory. */
export const NODE_AUTHORITY_FILE = "node-ca";

/** Base name of the client CA bundle for the API and NATS, which contains the cluster CA and the node CA. */
export const CLIENT_AUTHORITIES_FILE = "client-ca";

/** Key derivation context. Must never change, because every server has to derive the same key. */
const DERIVATION = "trireme node authority v1";
/** FIPS 186-5 A.2.1 requires at least 64 bits beyond the P-256 order. Using 128 keeps the bias below 2^-128. */
const DERIVED_BYTES = 48;
/** The order of P-256. */
const ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;

/**
 * Derives the node CA from the cluster CA. Every server derives the same key and subject, so servers accept each
 * other's signatures and existing clusters gain a node CA without exchanging keys.
 */
export async function deriveNodeAuthority(ca: Ca): Promise<Ca> {
  const { validFromDate: notBefore, validToDate: notAfter } = new X509Certificate(ca.cert);
  return selfSigned(NODE_AUTHORITY, deriveKey(ca.key), { notBefore, notAfter });
}

/** Derives a P-256 private key from the CA key with HKDF-SHA-256 (RFC 5869, FIPS 186-5 A.2.1). */
function deriveKey(caKey: string): string {
  const secret = Buffer.from(createPrivateKey(caKey).export({ format: "jwk" }).d ?? "", "base64url");
  const bytes = Buffer.from(hkdfSync("sha256", secret, Buffer.alloc(0), DERIVATION, DERIVED_BYTES));
  const scalar = (BigInt(`0x${bytes.toString("hex")}`) % (ORDER - 1n)) + 1n;
  const d = Buffer.from(scalar.toString(16).padStart(64, "0"), "hex");
  const ecdh = createECDH("prime256v1");
  ecdh.setPrivateKey(d);
  const point = ecdh.getPublicKey();
  const text = (part: Buffer): string => part.toString("base64url");
  const key = { kty: "EC", crv: "P-256", d: text(d), x: text(point.subarray(1, 33)), y: text(point.subarray(33)) };
  return createPrivateKey({ key, format: "jwk" }).export({ type: "pkcs8", format: "pem" }) as string;
}

/**
 * Writes the node CA to a server's shared directory, and writes the client CA bundle. Idempotent. Replaces a node CA
 * left over from a different cluster after a restore.
 */
export async function ensureNodeAuthority(pkiDir: string): Promise<Ca> {
  const shared = sharedFolderOf(pkiDir);
  const ca = readCa(shared, "ca");
  const path = join(shared, `${NODE_AUTHORITY_FILE}.crt`);
  const key = publicKeyOf(deriveKey(ca.key));
  const isThere =
    existsSync(path) &&
    new X509Certificate(readFileSync(path)).publicKey.export({ type: "spki", format: "der" }).equals(key);
  if (!isThere) writeKeyPair(shared, NODE_AUTHORITY_FILE, await deriveNodeAuthority(ca));
  const nodeCa = readCa(shared, NODE_AUTHORITY_FILE);
  const trusted = readTrusted(pkiDir, NODE_AUTHORITY_FILE);
  writeChanged(join(pkiDir, `${NODE_AUTHORITY_FILE}.crt`), trusted);
  writeChanged(join(pkiDir, `${CLIENT_AUTHORITIES_FILE}.crt`), readTrusted(pkiDir, "ca") + trusted);
  return nodeCa;
}

/** Returns the base name of the CA bundle that verifies client certificates. Tests have no node CA. */
export function clientAuthoritiesOf(pkiDir: string): string {
  return existsSync(join(pkiDir, `${CLIENT_AUTHORITIES_FILE}.crt`)) ? CLIENT_AUTHORITIES_FILE : "ca";
}

/** Whether a certificate was issued by the node CA. The certificate must already have been verified. */
export function isOfNodeAuthority(certificate: Partial<Pick<PeerCertificate, "issuer">>): boolean {
  return certificate.issuer?.CN === NODE_AUTHORITY;
}
