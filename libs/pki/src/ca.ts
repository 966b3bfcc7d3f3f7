import {
  X509Certificate,
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPair,
  randomBytes,
  webcrypto,
} from "node:crypto";
import { isIP } from "node:net";
import { promisify } from "node:util";
import { TriremeError, assert } from "@trireme/base";
import type * as x509 from "@peculiar/x509";
import type { Validity } from "./decide-renewal.ts";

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
  /** How long before now the certificate becomes valid. Default: ten minutes. */
  readonly backdateMs?: number;
}

/** Ten years, since replacing a CA requires access to every machine. */
const CA_DAYS = 3650;
/** One year, which limits the exposure from a leaked key. Renewal is automatic. */
const LEAF_DAYS = 365;
/** Certificates are backdated to tolerate clock skew. */
export const BACKDATE_MS = 10 * 60_000;
const DAY_MS = 24 * 60 * 60_000;
/** A CA cannot be renewed like a leaf certificate, so it must stay valid if the clock is set back. */
const CA_BACKDATE_MS = 2 * 365 * DAY_MS;
/** The OU of the CAs that 0.5.0 and later versions create. It must never change. */
const CA_UNIT = "v1";
const EC_P256 = { name: "ECDSA", namedCurve: "P-256" } as const;
const SIGNING = { name: "ECDSA", hash: "SHA-256" } as const;

/** The X.509 library is imported lazily: loading takes 100 ms, and most processes only read certificates. */
let loading: Promise<typeof x509> | undefined;

function loadX509(): Promise<typeof x509> {
  loading ??= import("./x509.ts").then((module) => module.x509);
  return loading;
}

/** Creates a self-signed CA, which may only sign leaf certificates. */
export async function createCa(name: string, days = CA_DAYS): Promise<Ca> {
  return selfSigned(name, await createSigningKey(), validity(days, CA_BACKDATE_MS), CA_UNIT);
}

/** Creates a self-signed CA certificate for an existing PEM key. */
export async function selfSigned(
  name: string,
  key: string,
  life: { readonly notBefore: Date; readonly notAfter: Date },
  ou?: string,
): Promise<Ca> {
  const x509 = await loadX509();
  const keys = await importKeys(key);
  const cert = await x509.X509CertificateGenerator.createSelfSigned({
    serialNumber: serialNumber(),
    name: distinguishedName(x509, name, [], ou),
    keys,
    signingAlgorithm: SIGNING,
    ...life,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(
        x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign | x509.KeyUsageFlags.digitalSignature,
        true,
      ),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return { name, cert: pem(cert), key };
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
  return signLeaf(ca, leafOf(await loadX509(), cert), days);
}

/** Like {@link resign}, but adds an IP address to the SANs. The caller must verify `cert`. */
export async function resignWithAddress(cert: string, ca: Ca, address: string): Promise<string> {
  const x509 = await loadX509();
  const leaf = leafOf(x509, cert);
  const extensions = leaf.extensions.map((it) =>
    it instanceof x509.SubjectAlternativeNameExtension
      ? new x509.SubjectAlternativeNameExtension([...it.names.toJSON(), { type: "ip", value: address }])
      : it,
  );
  return signLeaf(ca, { ...leaf, extensions }, LEAF_DAYS);
}

/**
 * Creates a certificate of `ca` with the subject and extensions of `cert`, for the key `kept` (PEM) or a new one. The
 * caller must verify `cert`.
 */
export async function rekey(cert: string, ca: Ca, kept?: string): Promise<KeyPair> {
  const x509 = await loadX509();
  const key = kept ?? (await createSigningKey());
  const leaf = { ...leafOf(x509, cert), publicKey: new x509.PublicKey(Uint8Array.from(publicKeyOf(key))) };
  return { cert: await signLeaf(ca, leaf, LEAF_DAYS), key };
}

function leafOf(library: typeof x509, cert: string): Leaf {
  const { extensions, publicKey, subjectName } = new library.X509Certificate(cert);
  const kept = extensions.filter(
    (it) =>
      !(it instanceof library.SubjectKeyIdentifierExtension || it instanceof library.AuthorityKeyIdentifierExtension),
  );
  return { subject: subjectName, publicKey, extensions: kept };
}

/** Whether Trireme 0.4.0 or earlier created a CA (PEM), and thus its cluster. An upgrade keeps the CA. */
export function isOfOldRelease(ca: string): boolean {
  return new X509Certificate(ca).toLegacyObject().subject.OU !== CA_UNIT;
}

/** Signs a certificate for a public key (SPKI, DER). */
export async function sign(request: CertRequest, publicKey: Uint8Array): Promise<string> {
  const x509 = await loadX509();
  assert(
    request.server === true || request.client === true,
    "a certificate must allow server authentication, client authentication or both",
  );
  const purposes = [
    ...(request.server === true ? [x509.ExtendedKeyUsage.serverAuth] : []),
    ...(request.client === true ? [x509.ExtendedKeyUsage.clientAuth] : []),
  ];
  const extensions = [
    new x509.BasicConstraintsExtension(false, undefined, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
    new x509.ExtendedKeyUsageExtension(purposes),
    ...sanExtensions(x509, request.sans),
  ];
  const subject = distinguishedName(x509, request.cn, listOf(request.o), request.ou);
  const leaf = { subject, publicKey: new x509.PublicKey(Uint8Array.from(publicKey)), extensions };
  return signLeaf(request.ca, leaf, request.days ?? LEAF_DAYS, request.backdateMs);
}

/** The part of a certificate that a renewal keeps. */
interface Leaf {
  readonly subject: x509.Name;
  readonly publicKey: x509.PublicKey;
  readonly extensions: readonly x509.Extension[];
}

/** Signs a leaf certificate, and adds the key identifiers of RFC 5280, sections 4.2.1.1 and 4.2.1.2. */
async function signLeaf(ca: Ca, leaf: Leaf, days: number, backdateMs?: number): Promise<string> {
  const x509 = await loadX509();
  const { issuer, key, keyId } = await signerOf(x509, ca);
  const cert = await x509.X509CertificateGenerator.create({
    ...leaf,
    serialNumber: serialNumber(),
    issuer,
    signingKey: key,
    signingAlgorithm: SIGNING,
    ...validity(days, backdateMs),
    extensions: [...leaf.extensions, await x509.SubjectKeyIdentifierExtension.create(leaf.publicKey), keyId],
  });
  return pem(cert);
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
  const x509 = await loadX509();
  const keys = await importKeys(key);
  const request = await x509.Pkcs10CertificateRequestGenerator.create({
    name: distinguishedName(x509, subject.cn, listOf(subject.o)),
    keys,
    signingAlgorithm: SIGNING,
    extensions: sanExtensions(x509, subject.sans),
  });
  return `${request.toString("pem").trim()}\n`;
}

/**
 * Maximum length of a certificate request (PEM), which bounds the time to parse it. A request for an EC P-256 key with
 * a few names has about 600 characters.
 */
const MAX_REQUEST_LENGTH = 8 * 1024;

/** Matches a PEM-encoded CSR without headers (RFC 7468). The pattern is unambiguous, so it runs in linear time. */
const REQUEST_PEM = /^\s*-----BEGIN CERTIFICATE REQUEST-----([\w+/=\s]*)-----END CERTIFICATE REQUEST-----\s*$/;
/** ASN.1 SEQUENCE tag, the first byte of every DER-encoded CSR. */
const SEQUENCE = 0x30;

/**
 * Parses a CSR and verifies its signature. Throws BadRequest. Cluster components must use EC P-256 keys; for user
 * certificates, `any` accepts every key type that the library can verify.
 */
export async function parseRequest(text: string, keys: "P-256" | "any" = "P-256"): Promise<ParsedRequest> {
  const refuse = (why: string, cause?: unknown): never => {
    throw new TriremeError("BadRequest", why, { cause });
  };
  if (text.length > MAX_REQUEST_LENGTH) {
    refuse(`the certificate request has ${text.length} characters; at most ${MAX_REQUEST_LENGTH} are allowed`);
  }
  // Decode the PEM ourselves. The library passes any non-DER input to its PEM parser, which can take exponential time.
  const der = Buffer.from(REQUEST_PEM.exec(text)?.[1] ?? "", "base64");
  if (der[0] !== SEQUENCE) refuse("failed to parse the certificate request: it must be PKCS #10 in PEM format");
  const x509 = await loadX509();
  let request: x509.Pkcs10CertificateRequest;
  let parsed: ParsedRequest;
  try {
    request = new x509.Pkcs10CertificateRequest(der);
    const name = request.subjectName;
    const extension = request.extensions.find((it) => it instanceof x509.SubjectAlternativeNameExtension);
    const sans = (extension?.names.items ?? []).map(requestedSan);
    const publicKey = Buffer.from(request.publicKey.rawData);
    parsed = { cn: name.getField("CN")[0] ?? "", o: name.getField("O"), sans, publicKey };
  } catch (cause) {
    return refuse("failed to parse the certificate request: it must be PKCS #10 in PEM format", cause);
  }
  const algorithm = request.publicKey.algorithm as { readonly namedCurve?: string };
  if (keys === "P-256" && algorithm.namedCurve !== "P-256") refuse("keys must be EC P-256");
  let isValid = false;
  try {
    isValid = await request.verify();
  } catch (cause) {
    refuse("failed to verify the certificate request: its signature algorithm is not supported", cause);
  }
  if (!isValid) refuse("the certificate request is not signed with its own key");
  return parsed;
}

/** Returns a certificate's SHA-256 fingerprint in hex, as used in join tokens. */
export function fingerprintOf(cert: string | Uint8Array): string {
  return createHash("sha256")
    .update(new X509Certificate(typeof cert === "string" ? cert : Buffer.from(cert)).raw)
    .digest("hex");
}

/** Returns the public key (SPKI, DER) of a private key (PEM). */
export function publicKeyOf(key: string): Buffer<ArrayBuffer> {
  return createPublicKey(key).export({ type: "spki", format: "der" });
}

/** Creates an EC P-256 private key (PEM), e.g. for signing tokens. */
export async function createSigningKey(): Promise<string> {
  return (await generateKeys()).privateKey;
}

/** Reads a CA from PEM. Throws Invalid if the key does not match the certificate. */
export function caFromPem(cert: string, key: string): Ca {
  const parsed = new X509Certificate(cert);
  const name = String(parsed.toLegacyObject().subject.CN);
  if (!parsed.checkPrivateKey(createPrivateKey(key))) {
    throw new TriremeError("Invalid", `the key of CA "CN=${name}" does not match its certificate`);
  }
  return { name, cert, key };
}

/** Returns an EC P-256 key pair: the public key as SPKI (DER), the private key as PKCS #8 (PEM). */
function generateKeys(): Promise<{ publicKey: Buffer; privateKey: string }> {
  return promisify(generateKeyPair)("ec", {
    namedCurve: EC_P256.namedCurve,
    publicKeyEncoding: { type: "spki", format: "der" },
    privateKeyEncoding: { type: "pkcs8", format: "pem" },
  });
}

/** The parsed issuer and key of a CA. Cached, since parsing takes as long as signing. */
interface Signer {
  readonly issuer: x509.Name;
  readonly key: webcrypto.CryptoKey;
  readonly keyId: x509.Extension;
}

const signers = new WeakMap<Ca, Promise<Signer>>();

function signerOf(library: typeof x509, ca: Ca): Promise<Signer> {
  let signer = signers.get(ca);
  if (signer === undefined) {
    signer = readSigner(library, ca);
    signers.set(ca, signer);
  }
  return signer;
}

async function readSigner(library: typeof x509, ca: Ca): Promise<Signer> {
  const der = createPrivateKey(ca.key).export({ type: "pkcs8", format: "der" });
  const key = await webcrypto.subtle.importKey("pkcs8", der, EC_P256, false, ["sign"]);
  const { subjectName, publicKey } = new library.X509Certificate(ca.cert);
  return { issuer: subjectName, key, keyId: await library.AuthorityKeyIdentifierExtension.create(publicKey) };
}

async function importKeys(key: string): Promise<webcrypto.CryptoKeyPair> {
  const der = createPrivateKey(key).export({ type: "pkcs8", format: "der" });
  const { subtle } = webcrypto;
  return {
    privateKey: await subtle.importKey("pkcs8", der, EC_P256, false, ["sign"]),
    publicKey: await subtle.importKey("spki", publicKeyOf(key), EC_P256, true, ["verify"]),
  };
}

function listOf(value: string | readonly string[] | undefined): readonly string[] {
  return value === undefined ? [] : typeof value === "string" ? [value] : value;
}

function sanExtensions(library: typeof x509, sans: readonly string[] = []): x509.Extension[] {
  const names = [...new Set(sans)].map((value) => ({ type: isIP(value) ? "ip" : "dns", value }) as const);
  return names.length === 0 ? [] : [new library.SubjectAlternativeNameExtension(names)];
}

/** Returns a requested name. Throws unless it is a DNS name, an IP address, an email address or a URI. */
function requestedSan({ type, value }: x509.GeneralName): string {
  if (!["dns", "ip", "email", "url"].includes(type)) throw new Error("unsupported type of subject alternative name");
  return value;
}

function pem(certificate: x509.X509Certificate): string {
  return `${certificate.toString("pem").trim()}\n`;
}

/** Returns a random serial number, positive and without a leading zero byte, as DER requires. */
function serialNumber(): string {
  const bytes = randomBytes(16);
  bytes[0] = ((bytes[0] ?? 0) & 0x7f) | 0x40;
  return bytes.toString("hex");
}

function validity(days: number, backdateMs = BACKDATE_MS): { notBefore: Date; notAfter: Date } {
  const now = Date.now();
  return { notBefore: new Date(now - backdateMs), notAfter: new Date(now + days * DAY_MS) };
}

function distinguishedName(library: typeof x509, cn: string, organisations: readonly string[], ou?: string): x509.Name {
  // Use explicit ASN.1 string types: the library interprets quotes, backslashes and `#` in plain strings, which could
  // alter a name after it was validated.
  const literal = (text: string) => [
    library.Name.isPrintableString(text) ? { printableString: text } : { utf8String: text },
  ];
  return new library.Name([
    ...organisations.map((o) => ({ O: literal(o) })),
    ...(ou === undefined ? [] : [{ OU: literal(ou) }]),
    { CN: literal(cn) },
  ]);
}
