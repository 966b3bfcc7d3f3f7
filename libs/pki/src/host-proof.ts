import { sign, verify } from "node:crypto";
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
