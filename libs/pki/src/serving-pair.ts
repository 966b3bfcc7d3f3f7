import { X509Certificate, createPrivateKey } from "node:crypto";
import { createSecureContext } from "node:tls";
import type { KeyPair } from "./ca.ts";

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----/g;
const PRIVATE_KEY = /-----BEGIN ((?:RSA |EC )?PRIVATE KEY)-----([A-Za-z0-9+/=\s]+)-----END \1-----/;
/** Maximum combined size of a certificate chain and its key, about ten times the typical size. */
const MAX_LENGTH = 64 * 1024;

/**
 * DER prefixes (hex) of the supported key formats. Other formats must not reach OpenSSL: parsing a DSA or DH key
 * computes the public key, which is cubic in the key size and takes seconds for a 5 KB key.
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
 * Validates a PEM certificate chain and key for use by a TLS server; returns undefined if they are unusable. Both are
 * re-encoded to strip any surrounding text.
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

/** A certificate that a TLS server can use. Times are in milliseconds since the epoch. */
export interface ServingCertificate {
  /** The chain and the key. */
  readonly pem: string;
  readonly hosts: ReadonlySet<string>;
  readonly fromMs: number;
  readonly toMs: number;
}

type SecretData = Readonly<Record<string, string | Uint8Array>>;

/** Parses a Secret with `tls.crt` and `tls.key`, or with one value that contains both. Strings are in base64. */
export function servingCertificate(data: SecretData = {}): ServingCertificate | undefined {
  const values = Object.values(data);
  const text = (key: string): string => {
    const value = (values.length === 1 ? values[0] : data[key]) ?? "";
    return (typeof value === "string" ? Buffer.from(value, "base64") : Buffer.from(value)).toString();
  };
  const pair = servingPair(text("tls.crt"), text("tls.key"));
  return pair && parsePair(pair);
}

/** OpenSSL loads a certificate with malformed names or times, and decodes these only when they are read. */
function parsePair(pair: KeyPair): ServingCertificate | undefined {
  try {
    const { subjectAltName = "", validFrom, validTo } = new X509Certificate(pair.cert);
    const hosts = subjectAltName.split(", ").flatMap((name) => /^DNS:([\w*.-]+)$/.exec(name)?.[1]?.toLowerCase() ?? []);
    const fromMs = Date.parse(validFrom);
    const toMs = Date.parse(validTo);
    return Number.isNaN(toMs - fromMs) ? undefined : { pem: pair.cert + pair.key, hosts: new Set(hosts), fromMs, toMs };
  } catch {
    return undefined;
  }
}

export function coversHost({ hosts }: ServingCertificate, host: string): boolean {
  return hosts.has(host) || hosts.has(host.replace(/^[^.]+/, "*"));
}

/**
 * Returns the certificate that serves a host: its own, or a shared one. A user's certificate wins if it covers the host.
 * Of two automatic certificates, the later expiry wins, so that either replaces the other without a gap.
 */
export function preferredCertificate(
  { host, isAutomatic }: { readonly host: string; readonly isAutomatic: boolean },
  own: ServingCertificate | undefined,
  shared: ServingCertificate | undefined,
): ServingCertificate | undefined {
  if (own === undefined || shared === undefined) return own ?? shared;
  // A shared wildcard also serves the hosts of other namespaces, so no user's certificate replaces it.
  if (host.startsWith("*")) return shared;
  return coversHost(own, host) && (!isAutomatic || own.toMs > shared.toMs) ? own : shared;
}

/** Whether the data of a TLS Secret has a certificate for `host` that has not expired at `now`, in milliseconds. */
export function certifiesHost(data: SecretData | undefined, host: string, now: number): boolean {
  const certificate = servingCertificate(data);
  return certificate !== undefined && coversHost(certificate, host) && now < certificate.toMs;
}
