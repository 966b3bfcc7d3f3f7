import { createHash } from "node:crypto";

/**
 * Lifetime of a node's NATS credentials. Nodes renew them earlier; a removed node keeps its access until they expire.
 */
export const BUS_CLAIMS_SECONDS = 24 * 60 * 60;

/** A node certificate issued by the node CA, stored as `<file>.crt` and `<file>.key`. */
export interface NodeIdentity {
  readonly file: "node" | "dns";
  readonly cn: string;
  readonly o: string;
  readonly sans: readonly string[];
}

/**
 * Returns the identities of a node: its agent and its DNS server. The apiserver signs no other certificates for nodes.
 */
export function nodeIdentities(name: string, address: string): NodeIdentity[] {
  const sans = [address, name];
  return [
    { file: "node", cn: `system:node:${name}`, o: "system:nodes", sans },
    { file: "dns", cn: `system:dns:${name}`, o: "system:dns", sans },
  ];
}

/**
 * Returns a machine's ID: a hash of its public host key (SPKI, DER). The key is created on first join and then kept, so
 * a machine that rejoins has the same ID.
 */
export function hostIdOf(publicKey: Uint8Array): string {
  return createHash("sha256").update(publicKey).digest("hex").slice(0, HOST_ID_LENGTH);
}

/** 128 bits in hex, which makes collisions infeasible. */
const HOST_ID_LENGTH = 32;
