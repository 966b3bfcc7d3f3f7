import {
  X509Certificate,
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPair,
  randomBytes,
} from "node:crypto";
import { promisify } from "node:util";
import { TriremeError, assert } from "@trireme/base";
import type { Validity } from "./decide-renewal.ts";
import type * as x509 from "./x509.ts";

/** A certificate and its private key, both PEM. */
export interface KeyPair {
  readonly cert: string;
  readonly key: string;
}

/** A certificate authority. */
export interface Ca extends KeyPair {
  readonly name: string;
}

/** Parameters for issuing a certificate. */
export interface CertRequest {
  readonly ca: Ca;
  /** Common name. In client certificates issued by the cluster CA, this is the user name. */
  readonly cn: string;
  /** Organizations, which are the user's groups. */
  readonly o?: string | readonly string[];
  /** Organizational unit. Holds the host id in host certificates. */
  readonly ou?: string;
  /** Subject alternative names (DNS names and IP addresses). */
  readonly sans?: readonly string[];
  readonly server?: boolean;
  readonly client?: boolean;
  /** Validity period in days. May be fractional. */
  readonly days?: number;
}

/** Ten years, since replacing a CA requires access to every machine. */
const CA_DAYS = 3650;
/** One year, which limits the exposure from a leaked key. Renewal is automatic. */
const LEAF_DAYS = 365;
/** Certificates are backdated to tolerate clock skew. */
const BACKDATE_MS = 10 * 60_000;
const DAY_MS = 24 * 60 * 60_000;
/** OpenSSL's name of P-256. */
const CURVE = "prime256v1";

/** Loads the encoder on first use, since most processes only read certificates. */
function loadX509(): Promise<typeof x509> {
  return import("./x509.ts");
}

/** Creates a self-signed CA, which may only sign leaf certificates. */
export async function createCa(name: string, days = CA_DAYS): Promise<Ca> {
  return selfSigned(name, await createSigningKey(), validity(days));
}

/** Creates a self-signed CA certificate for an existing PEM key. */
export async function selfSigned(
  name: string,
  key: string,
  life: { readonly notBefore: Date; readonly notAfter: Date },
): Promise<Ca> {
  const x509 = await loadX509();
  const contents = x509.caContents(name, publicKeyOf(key));
  const issuer = { name: contents.subject, key: createPrivateKey(key) };
  return { name, cert: x509.encodeCertificate(contents, issuer, serialNumber(), life), key };
}

/** Creates a key and its certificate, signed by `ca`, for TLS servers, clients or both. */
export async function issue(request: CertRequest): Promise<KeyPair> {
  const { publicKey, privateKey } = await generateKeys();
  return { cert: await sign(request, publicKey), key: privateKey };
}

/** Returns the validity period of a certificate (PEM). */
export function validityOf(pem: string | Uint8Array): Validity {
  const { validFrom, validTo } = new X509Certificate(typeof pem === "string" ? pem : Buffer.from(pem));
  return { fromMs: Date.parse(validFrom), toMs: Date.parse(validTo) };
}

/**
 * Reissues a leaf certificate with the same subject, key and extensions, but a new serial number and validity period.
 * Throws Invalid if it is a CA certificate or was not issued by `ca`.
 */
export async function resign(cert: string, ca: Ca, days = LEAF_DAYS): Promise<string> {
  const before = new X509Certificate(cert);
  if (before.ca || !before.verify(new X509Certificate(ca.cert).publicKey)) {
    throw new TriremeError("Invalid", `the certificate "${before.subject}" is not a leaf certificate of ${ca.name}`);
  }
  const x509 = await loadX509();
  return x509.encodeCertificate(x509.contentsOf(cert), issuerOf(x509, ca), serialNumber(), validity(days));
}

/** Signs a certificate for a public key (SPKI, DER). */
export async function sign(request: CertRequest, publicKey: Uint8Array): Promise<string> {
  const x509 = await loadX509();
  assert(
    request.server === true || request.client === true,
    "a certificate must allow server authentication, client authentication or both",
  );
  const contents = x509.leafContents(request, publicKey);
  return x509.encodeCertificate(
    contents,
    issuerOf(x509, request.ca),
    serialNumber(),
    validity(request.days ?? LEAF_DAYS),
  );
}

/** Subject of a certificate request. */
export interface RequestSubject {
  readonly cn: string;
  readonly o?: string | readonly string[];
  readonly sans?: readonly string[];
}

/** A parsed CSR whose signature has been verified. */
export interface ParsedRequest {
  readonly cn: string;
  readonly o: readonly string[];
  readonly sans: readonly string[];
  /** DER-encoded SubjectPublicKeyInfo. */
  readonly publicKey: Buffer;
}

/** Creates a certificate request (PKCS #10, PEM), signed with `key` (PEM). */
export async function createRequest(subject: RequestSubject, key: string): Promise<string> {
  return (await loadX509()).encodeRequest(subject, createPrivateKey(key));
}

/**
 * Maximum length of a certificate request (PEM), which bounds the time to parse it. A request for an EC P-256 key with
 * a few names has about 600 characters.
 */
const MAX_REQUEST_LENGTH = 8 * 1024;

/** Matches a PEM-encoded CSR without headers (RFC 7468). The pattern is unambiguous, so it runs in linear time. */
const REQUEST_PEM = /^\s*-----BEGIN CERTIFICATE REQUEST-----([\w+/=\s]*)-----END CERTIFICATE REQUEST-----\s*$/;

/**
 * Parses a CSR and verifies its signature. Throws BadRequest. Cluster components must use EC P-256 keys; for user
 * certificates, `any` accepts EC, RSA and EdDSA keys.
 */
export async function parseRequest(text: string, keys: "P-256" | "any" = "P-256"): Promise<ParsedRequest> {
  const refuse = (why: string, cause?: unknown): never => {
    throw new TriremeError("BadRequest", why, { cause });
  };
  if (text.length > MAX_REQUEST_LENGTH) {
    refuse(`the certificate request has ${text.length} characters; at most ${MAX_REQUEST_LENGTH} are allowed`);
  }
  const x509 = await loadX509();
  let request: x509.DecodedRequest;
  try {
    request = x509.decodeRequest(Buffer.from(REQUEST_PEM.exec(text)?.[1] ?? "", "base64"));
  } catch (cause) {
    return refuse("failed to parse the certificate request: it must be PKCS #10 in PEM format", cause);
  }
  const { cn, o, sans, publicKey } = request;
  if (keys === "P-256" && publicKey.asymmetricKeyDetails?.namedCurve !== CURVE) refuse("keys must be EC P-256");
  let isValid = false;
  try {
    isValid = request.verify();
  } catch (cause) {
    refuse("failed to verify the certificate request: its signature algorithm is not supported", cause);
  }
  if (!isValid) refuse("the certificate request is not signed with its own key");
  return { cn, o, sans, publicKey: publicKey.export({ type: "spki", format: "der" }) };
}

/** Returns a certificate's SHA-256 fingerprint in hex, as used in join tokens. */
export function fingerprintOf(cert: string | Uint8Array): string {
  return createHash("sha256")
    .update(new X509Certificate(typeof cert === "string" ? cert : Buffer.from(cert)).raw)
    .digest("hex");
}

/** Returns the public key (SPKI, DER) of a private key (PEM). */
export function publicKeyOf(key: string): Buffer {
  return createPublicKey(key).export({ type: "spki", format: "der" });
}

/** Creates an EC P-256 private key (PEM), e.g. for signing tokens. */
export async function createSigningKey(): Promise<string> {
  return (await generateKeys()).privateKey;
}

/** Reads a CA from PEM. Throws Invalid if the key does not match the certificate. */
export function caFromPem(cert: string, key: string): Ca {
  const parsed = new X509Certificate(cert);
  if (!parsed.checkPrivateKey(createPrivateKey(key))) {
    throw new TriremeError("Invalid", `the key of CA "${parsed.subject}" does not match its certificate`);
  }
  return { name: parsed.subject.replace(/^CN=/, ""), cert, key };
}

/** Returns an EC P-256 key pair: the public key as SPKI (DER), the private key as PKCS #8 (PEM). */
function generateKeys(): Promise<{ publicKey: Buffer; privateKey: string }> {
  return promisify(generateKeyPair)("ec", {
    namedCurve: CURVE,
    publicKeyEncoding: { type: "spki", format: "der" },
    privateKeyEncoding: { type: "pkcs8", format: "pem" },
  });
}

/** Cached, since decoding a CA takes as long as signing. */
const issuers = new WeakMap<Ca, x509.Issuer>();

function issuerOf({ contentsOf }: typeof x509, ca: Ca): x509.Issuer {
  const issuer = issuers.get(ca) ?? { name: contentsOf(ca.cert).subject, key: createPrivateKey(ca.key) };
  issuers.set(ca, issuer);
  return issuer;
}

/** Returns a random serial number, positive and without a leading zero byte, as DER requires. */
function serialNumber(): Buffer {
  const bytes = randomBytes(16);
  bytes[0] = ((bytes[0] ?? 0) & 0x7f) | 0x40;
  return bytes;
}

function validity(days: number): { notBefore: Date; notAfter: Date } {
  const now = Date.now();
  return { notBefore: new Date(now - BACKDATE_MS), notAfter: new Date(now + days * DAY_MS) };
}
