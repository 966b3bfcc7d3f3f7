import { X509Certificate, createPrivateKey } from "node:crypto";
import { createSecureContext } from "node:tls";
import type { KeyPair } from "./ca.ts";

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----/g;
const PRIVATE_KEY = /-----BEGIN ((?:RSA |EC )?PRIVATE KEY)-----([A-Za-z0-9+/=\s]+)-----END \1-----/;
/** Limit for a chain and its key together. Usual ones have a tenth. */
const MAX_LENGTH = 64 * 1024;

/**
 * The start of supported keys, DER in hex. Others must not reach OpenSSL: while it parses a DSA or DH key it computes the
 * public key, which takes seconds for a key of 5 KB, and grows with the cube of its size.
 */
const KEY_FORMATS = [
  "02010002", // PKCS #1
  "02010104", // SEC 1
  "02010030[0-7].06092a864886f70d0101", // PKCS #8, RSA
  "02010030[0-7].06072a8648ce3d0201", // PKCS #8, EC
  "020100300506032b657[01]", // PKCS #8, EdDSA
];
const SUPPORTED_KEY = new RegExp(`^30(?:[0-7].|81..|82....)(?:${KEY_FORMATS.join("|")})`);

/**
 * Returns a certificate chain and its key, PEM, as a TLS server can use them; undefined if it cannot. Both are encoded
 * again, so that they contain no other text.
 */
export function servingPair(chain: string, privateKey: string): KeyPair | undefined {
  if (chain.length + privateKey.length > MAX_LENGTH) return undefined;
  const [, label, base64 = ""] = PRIVATE_KEY.exec(privateKey) ?? [];
  const der = Buffer.from(base64, "base64");
  if (!SUPPORTED_KEY.test(der.toString("hex"))) return undefined;
  try {
    const certificates = (chain.match(CERTIFICATE) ?? []).map((pem) => new X509Certificate(pem));
    const secret = createPrivateKey(`-----BEGIN ${label}-----\n${der.toString("base64")}\n-----END ${label}-----\n`);
    if (certificates[0]?.checkPrivateKey(secret) !== true) return undefined;
    const cert = certificates.map((one) => one.toString()).join("");
    const key = secret.export({ type: "pkcs8", format: "pem" }).toString();
    // Rejects keys that OpenSSL considers too weak.
    createSecureContext({ cert, key });
    return { cert, key };
  } catch {
    return undefined;
  }
}
