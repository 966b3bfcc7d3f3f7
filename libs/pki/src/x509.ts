// Encodes certificates (RFC 5280) and certificate requests (RFC 2986). The ASN.1 library is imported only here, so that
// it can be loaded lazily. Node creates and verifies the signatures.
import { type KeyObject, X509Certificate, constants, createHash, createPublicKey, sign, verify } from "node:crypto";
import { isIP } from "node:net";
import { CertificationRequest, CertificationRequestInfo } from "@peculiar/asn1-csr";
import * as rsa from "@peculiar/asn1-rsa";
import { AsnConvert, OctetString } from "@peculiar/asn1-schema";
import * as asn1 from "@peculiar/asn1-x509";

/** A distinguished name. */
export interface Subject {
  readonly cn: string;
  readonly o?: string | readonly string[] | undefined;
  readonly ou?: string | undefined;
}

/** The part of a certificate that a renewal keeps. */
export interface Contents {
  readonly subject: asn1.Name;
  readonly subjectPublicKeyInfo: asn1.SubjectPublicKeyInfo;
  readonly extensions?: asn1.Extensions | undefined;
}

/** The name and the EC P-256 private key of a CA. */
export interface Issuer {
  readonly name: asn1.Name;
  readonly key: KeyObject;
}

/** A decoded certificate request. */
export interface DecodedRequest {
  readonly cn: string;
  readonly o: readonly string[];
  readonly sans: readonly string[];
  readonly publicKey: KeyObject;
  /** Whether the request is signed with its own key. Throws if the signature algorithm is not supported. */
  verify(): boolean;
}

const COMMON_NAME = "2.5.4.3";
const ORGANIZATION = "2.5.4.10";
const ORGANIZATIONAL_UNIT = "2.5.4.11";
const EXTENSION_REQUEST = "1.2.840.113549.1.9.14";
const ECDSA_SHA256 = new asn1.AlgorithmIdentifier({ algorithm: "1.2.840.10045.4.3.2" });

/** The key type and digest of each accepted signature algorithm (RFC 5758, 4055 and 8410), except RSASSA-PSS. */
const SIGNATURES: Readonly<Record<string, readonly [keyType: string, digest: string | null]>> = {
  "1.2.840.10045.4.1": ["ec", "sha1"],
  [ECDSA_SHA256.algorithm]: ["ec", "sha256"],
  "1.2.840.10045.4.3.3": ["ec", "sha384"],
  "1.2.840.10045.4.3.4": ["ec", "sha512"],
  [rsa.id_sha1WithRSAEncryption]: ["rsa", "sha1"],
  [rsa.id_sha256WithRSAEncryption]: ["rsa", "sha256"],
  [rsa.id_sha384WithRSAEncryption]: ["rsa", "sha384"],
  [rsa.id_sha512WithRSAEncryption]: ["rsa", "sha512"],
  "1.3.101.112": ["ed25519", null],
  "1.3.101.113": ["ed448", null],
};

const PSS_DIGESTS: Readonly<Record<string, string>> = {
  [rsa.id_sha1]: "sha1",
  [rsa.id_sha256]: "sha256",
  [rsa.id_sha384]: "sha384",
  [rsa.id_sha512]: "sha512",
};

/** The characters of an ASN.1 PrintableString. */
const PRINTABLE = /^[A-Za-z0-9 '()+,\-./:=?]*$/;

const LEAF_EXTENSIONS = [
  extension(asn1.id_ce_basicConstraints, new asn1.BasicConstraints(), true),
  extension(asn1.id_ce_keyUsage, new asn1.KeyUsage(asn1.KeyUsageFlags.digitalSignature), true),
];

/** Returns the contents of a CA certificate, which may only sign leaf certificates. `publicKey` is SPKI (DER). */
export function caContents(cn: string, publicKey: Uint8Array): Contents {
  const subjectPublicKeyInfo = AsnConvert.parse(publicKey, asn1.SubjectPublicKeyInfo);
  const keyId = createHash("sha1").update(new Uint8Array(subjectPublicKeyInfo.subjectPublicKey)).digest();
  const { keyCertSign, cRLSign, digitalSignature } = asn1.KeyUsageFlags;
  const extensions = new asn1.Extensions([
    extension(asn1.id_ce_basicConstraints, new asn1.BasicConstraints({ cA: true, pathLenConstraint: 0 }), true),
    extension(asn1.id_ce_keyUsage, new asn1.KeyUsage(keyCertSign | cRLSign | digitalSignature), true),
    extension(asn1.id_ce_subjectKeyIdentifier, new asn1.SubjectKeyIdentifier(keyId)),
  ]);
  return { subject: nameOf({ cn }), subjectPublicKeyInfo, extensions };
}

/** Returns the contents of a certificate for TLS servers, clients or both. `publicKey` is SPKI (DER). */
export function leafContents(
  leaf: Subject & { readonly sans?: readonly string[]; readonly server?: boolean; readonly client?: boolean },
  publicKey: Uint8Array,
): Contents {
  const purposes = [...(leaf.server ? [asn1.id_kp_serverAuth] : []), ...(leaf.client ? [asn1.id_kp_clientAuth] : [])];
  const usage = extension(asn1.id_ce_extKeyUsage, new asn1.ExtendedKeyUsage(purposes));
  return {
    subject: nameOf(leaf),
    subjectPublicKeyInfo: AsnConvert.parse(publicKey, asn1.SubjectPublicKeyInfo),
    extensions: new asn1.Extensions([...LEAF_EXTENSIONS, usage, ...sanExtensions(leaf.sans)]),
  };
}

/** Decodes a certificate (PEM). */
export function contentsOf(cert: string): Contents {
  return AsnConvert.parse(new X509Certificate(cert).raw, asn1.Certificate).tbsCertificate;
}

/** Returns a signed certificate (PEM). `serialNumber` is a DER integer. */
export function encodeCertificate(
  { subject, subjectPublicKeyInfo, extensions = new asn1.Extensions() }: Contents,
  issuer: Issuer,
  serialNumber: Uint8Array,
  life: { readonly notBefore: Date; readonly notAfter: Date },
): string {
  const tbsCertificate = new asn1.TBSCertificate({
    version: asn1.Version.v3,
    serialNumber: Uint8Array.from(serialNumber).buffer,
    signature: ECDSA_SHA256,
    issuer: issuer.name,
    validity: new asn1.Validity(life),
    subject,
    subjectPublicKeyInfo,
    extensions,
  });
  const signatureValue = signatureOf(tbsCertificate, issuer.key);
  return pem("CERTIFICATE", new asn1.Certificate({ tbsCertificate, signatureAlgorithm: ECDSA_SHA256, signatureValue }));
}

/** Returns a certificate request (PEM), signed with an EC private key. */
export function encodeRequest(subject: Subject & { readonly sans?: readonly string[] }, key: KeyObject): string {
  const publicKey = createPublicKey(key).export({ type: "spki", format: "der" });
  const info = new CertificationRequestInfo({
    subject: nameOf(subject),
    subjectPKInfo: AsnConvert.parse(publicKey, asn1.SubjectPublicKeyInfo),
  });
  const extensions = sanExtensions(subject.sans);
  if (extensions.length > 0) {
    const values = [AsnConvert.serialize(new asn1.Extensions(extensions))];
    info.attributes.push(new asn1.Attribute({ type: EXTENSION_REQUEST, values }));
  }
  const signed = {
    certificationRequestInfo: info,
    signatureAlgorithm: ECDSA_SHA256,
    signature: signatureOf(info, key),
  };
  return pem("CERTIFICATE REQUEST", new CertificationRequest(signed));
}

/** Decodes a certificate request (DER). Throws if it is malformed. */
export function decodeRequest(der: Uint8Array): DecodedRequest {
  const request = AsnConvert.parse(der, CertificationRequest);
  const { subject, subjectPKInfo, attributes } = request.certificationRequestInfo;
  const publicKey = createPublicKey({
    key: Buffer.from(AsnConvert.serialize(subjectPKInfo)),
    type: "spki",
    format: "der",
  });
  const fields = [...subject].flatMap((set) => [...set]);
  const valuesOf = (id: string): string[] => fields.filter(({ type }) => type === id).map(({ value }) => String(value));
  return {
    cn: valuesOf(COMMON_NAME)[0] ?? "",
    o: valuesOf(ORGANIZATION),
    sans: requestedSans([...(attributes ?? [])]),
    publicKey,
    verify: () => isSignedWith(request, publicKey),
  };
}

/** Returns the requested DNS names, IP addresses, email addresses and URIs. Throws for other types of names. */
function requestedSans(attributes: readonly asn1.Attribute[]): string[] {
  const encoded = attributes.find(({ type }) => type === EXTENSION_REQUEST)?.values[0];
  if (encoded === undefined) return [];
  const found = AsnConvert.parse(encoded, asn1.Extensions).find(({ extnID }) => extnID === asn1.id_ce_subjectAltName);
  if (found === undefined) return [];
  return [...AsnConvert.parse(found.extnValue, asn1.SubjectAlternativeName)].map((name) => {
    const text = name.dNSName ?? name.iPAddress ?? name.rfc822Name ?? name.uniformResourceIdentifier;
    if (text === undefined) throw new Error("unsupported type of subject alternative name");
    return text;
  });
}

function isSignedWith(request: CertificationRequest, key: KeyObject): boolean {
  const { algorithm, parameters } = request.signatureAlgorithm;
  const [data, signature] = [new Uint8Array(request.certificationRequestInfoRaw!), new Uint8Array(request.signature)];
  if (algorithm === rsa.id_RSASSA_PSS && parameters && key.asymmetricKeyType?.startsWith("rsa")) {
    const { hashAlgorithm, saltLength } = AsnConvert.parse(parameters, rsa.RsaSaPssParams);
    const digest = PSS_DIGESTS[hashAlgorithm.algorithm];
    if (digest) return verify(digest, data, { key, padding: constants.RSA_PKCS1_PSS_PADDING, saltLength }, signature);
  }
  const known = SIGNATURES[algorithm];
  if (known === undefined) throw new Error(`unknown signature algorithm ${algorithm}`);
  const [keyType, digest] = known;
  return key.asymmetricKeyType === keyType && verify(digest, data, key, signature);
}

function nameOf({ cn, o = [], ou }: Subject): asn1.Name {
  const field = (type: string, text: string): asn1.RelativeDistinguishedName => {
    const value = new asn1.AttributeValue(PRINTABLE.test(text) ? { printableString: text } : { utf8String: text });
    return new asn1.RelativeDistinguishedName([new asn1.AttributeTypeAndValue({ type, value })]);
  };
  return new asn1.Name([
    ...[o].flat().map((group) => field(ORGANIZATION, group)),
    ...(ou === undefined ? [] : [field(ORGANIZATIONAL_UNIT, ou)]),
    field(COMMON_NAME, cn),
  ]);
}

function sanExtensions(sans: readonly string[] = []): asn1.Extension[] {
  const names = [...new Set(sans)].map(
    (san) => new asn1.GeneralName(isIP(san) ? { iPAddress: san } : { dNSName: san }),
  );
  return names.length === 0 ? [] : [extension(asn1.id_ce_subjectAltName, new asn1.SubjectAlternativeName(names))];
}

function extension(extnID: string, value: object, critical = false): asn1.Extension {
  return new asn1.Extension({ extnID, critical, extnValue: new OctetString(AsnConvert.serialize(value)) });
}

function signatureOf(value: object, key: KeyObject): ArrayBuffer {
  return Uint8Array.from(sign("sha256", new Uint8Array(AsnConvert.serialize(value)), key)).buffer;
}

function pem(label: string, value: object): string {
  const lines = Buffer.from(AsnConvert.serialize(value))
    .toString("base64")
    .replace(/.{1,64}/g, "$&\n");
  return `-----BEGIN ${label}-----\n${lines}-----END ${label}-----\n`;
}
