import {
  type KeyObject,
  createCipheriv,
  createDecipheriv,
  createPrivateKey,
  createPublicKey,
  diffieHellman,
  generateKeyPairSync,
  hkdfSync,
  sign,
  verify,
} from "node:crypto";
import { readFileSync } from "node:fs";
import { TriremeError } from "@trireme/base";
import { publicKeyOf } from "./ca.ts";
import { hostIdOf } from "./node-identities.ts";

/** A message signed with a machine's host key, which does not expire. */
export interface HostProof {
  readonly message: string;
  /** The public host key: SPKI (DER), in base64. */
  readonly hostKey: string;
  /** ECDSA with SHA-256 (DER), in base64. */
  readonly signature: string;
}

/** Separates these signatures from those of certificate requests, which the host key also signs. */
const CONTEXT = "trireme host proof v1\n";

/** Signs a message with a host key (PEM). */
export function createHostProof(message: string, key: string): HostProof {
  const signature = sign("sha256", Buffer.from(CONTEXT + message), key).toString("base64");
  return { message, hostKey: publicKeyOf(key).toString("base64"), signature };
}

/** Whether the machine with this host id signed the message. The key of any other machine is not parsed. */
export function isSignedByHost({ message, hostKey, signature }: HostProof, hostId: string): boolean {
  const key = Buffer.from(hostKey, "base64");
  if (hostIdOf(key) !== hostId) return false;
  const publicKey = { key, type: "spki", format: "der" } as const;
  return verify("sha256", Buffer.from(CONTEXT + message), publicKey, Buffer.from(signature, "base64"));
}

/** Reads this machine's private host key (PEM). */
export function readHostKey(pkiDir: string): string {
  return readFileSync(`${pkiDir}/host.key`, "utf8");
}

export function readHostId(pkiDir: string): string {
  return hostIdOf(publicKeyOf(readHostKey(pkiDir)));
}

/** A message that only one host key decrypts (ECIES: ECDH, HKDF-SHA-256, AES-256-GCM). All fields are in base64. */
export interface HostEnvelope {
  /** The sender's ephemeral public key: SPKI (DER). */
  readonly key: string;
  readonly data: string;
  readonly tag: string;
}

/** Encrypts a message for a machine. Throws Forbidden unless `hostKey` (SPKI in base64) has this host id. */
export function encryptForHost(message: string, hostKey: string, hostId: string): HostEnvelope {
  const found = hostIdOf(Buffer.from(hostKey, "base64"));
  if (found !== hostId) throw new TriremeError("Forbidden", `the machine has the host id ${found}, not ${hostId}`);
  const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const key = publicKey.export({ type: "spki", format: "der" }).toString("base64");
  const cipher = createCipheriv("aes-256-gcm", ...keyAndNonce(privateKey, hostKey, key));
  const data = Buffer.concat([cipher.update(message), cipher.final()]).toString("base64");
  return { key, data, tag: cipher.getAuthTag().toString("base64") };
}

/** Decrypts a message with a host key (PEM). Throws if it is malformed, changed, or for another machine. */
export function decryptForHost({ key, data, tag }: HostEnvelope, hostKey: string): string {
  const secrets = keyAndNonce(createPrivateKey(hostKey), key, key);
  const decipher = createDecipheriv("aes-256-gcm", ...secrets, { authTagLength: 16 });
  decipher.setAuthTag(Buffer.from(tag, "base64"));
  return Buffer.concat([decipher.update(data, "base64"), decipher.final()]).toString();
}

function keyAndNonce(privateKey: KeyObject, other: string, ephemeral: string): [Buffer, Buffer] {
  const publicKey = createPublicKey({ key: Buffer.from(other, "base64"), type: "spki", format: "der" });
  const secret = diffieHellman({ privateKey, publicKey });
  const bytes = Buffer.from(hkdfSync("sha256", secret, ephemeral, "trireme host envelope v1", 32 + 12));
  return [bytes.subarray(0, 32), bytes.subarray(32)];
}
