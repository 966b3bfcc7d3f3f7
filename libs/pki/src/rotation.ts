import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { TriremeError } from "@trireme/base";
import type { Ca } from "./ca.ts";
import { readHostId } from "./host-proof.ts";
import { sharedFolderOf } from "./shared-folder.ts";

/**
 * Endpoint of a server's rotation. GET returns a {@link RotationStatus}. POST takes a {@link RotationRequest} that is
 * encrypted for the server's host key, and returns its `receipt`. Requires a server's client certificate.
 */
export const ROTATION_PATH = "/trireme/v1/rotation";

/** Contains no secret, since a holder of the old CA's key can request it. */
export interface RotationStatus {
  /** The public host key: SPKI (DER), in base64. */
  readonly hostKey: string;
  readonly unfinished?: Pick<Rotation, "id" | "phase"> | undefined;
}

export interface RotationRequest {
  readonly rotation: Rotation;
  /** A random text. Only the holder of the host key can return it. */
  readonly receipt: string;
}

/** Base names of the files of a cluster's CAs. */
export const AUTHORITY_FILES = ["ca", "node-ca", "store-ca", "peer-ca"] as const;
export type AuthorityFile = (typeof AUTHORITY_FILES)[number];

/** The keys in the shared directory that sign tokens and NATS credentials. */
export const SHARED_KEY_FILES = ["sa.key", "bus.json"] as const;

/**
 * `trust` adds the new CAs, `issue` signs with them, `drop` removes the old ones, and `done` deletes the rotation.
 * Machines in adjacent phases accept each other.
 */
export const ROTATION_PHASES = ["trust", "issue", "drop", "done"] as const;
export type RotationPhase = (typeof ROTATION_PHASES)[number];

/** An unfinished replacement of all CAs. A server derives its other files from it. */
export interface Rotation {
  readonly id: string;
  readonly phase: RotationPhase;
  /** The certificates (PEM) of the CAs that are replaced. */
  readonly old: Readonly<Record<AuthorityFile, string>>;
  readonly next: Readonly<Record<AuthorityFile, Ca>>;
  /** Set if all keys are replaced, because the old ones may be stolen. */
  readonly all?: {
    readonly files: Readonly<Record<(typeof SHARED_KEY_FILES)[number], string>>;
    /** The only machines that get keys or certificates. A thief can change the records in the store, but not this list. */
    readonly hosts: readonly HostIdentity[];
  };
}

export interface HostIdentity {
  readonly name: string;
  readonly role: string;
  readonly hostId: string;
}

export function includesHost(hosts: readonly HostIdentity[], { name, role, hostId }: HostIdentity): boolean {
  return hosts.some((host) => host.name === name && host.role === role && host.hostId === hostId);
}

/** The other keys change together with the drop of the old CAs. Earlier, a thief could request tokens of the new key. */
export function replacesKeysNow(rotation: Rotation): rotation is Required<Rotation> {
  return rotation.all !== undefined && (rotation.phase === "drop" || rotation.phase === "done");
}

/**
 * Returns the only machines that this server may issue certificates to, or undefined if there is no such limit. A
 * restored server has a new host key, and therefore no limit: its machines must join.
 */
export function readAdmittedHosts(pkiDir: string): readonly HostIdentity[] | undefined {
  const hosts = readRotation(pkiDir)?.all?.hosts;
  const own = hosts && readHostId(pkiDir);
  return hosts?.some(({ hostId }) => hostId === own) ? hosts : undefined;
}

/** The file is in the shared directory, so backups and joining servers receive it. */
export function rotationFileOf(pkiDir: string): string {
  return join(sharedFolderOf(pkiDir), "rotation.json");
}

/** Returns a server's unfinished rotation, if any. */
export function readRotation(pkiDir: string): Rotation | undefined {
  const path = rotationFileOf(pkiDir);
  return existsSync(path) ? (JSON.parse(readFileSync(path, "utf8")) as Rotation) : undefined;
}

/** Returns the certificates (PEM) to trust for a CA in a phase. The signing one is first: join tokens pin it. */
export function bundleOf({ phase, old, next }: Rotation, name: AuthorityFile): string {
  if (phase === "trust") return old[name] + next[name].cert;
  return phase === "issue" ? next[name].cert + old[name] : next[name].cert;
}

/** Returns the certificates (PEM) that a server trusts for a CA: one, or two during a rotation. */
export function readTrusted(pkiDir: string, name: AuthorityFile): string {
  const rotation = readRotation(pkiDir);
  if (rotation !== undefined) return bundleOf(rotation, name);
  return readFileSync(join(sharedFolderOf(pkiDir), `${name}.crt`), "utf8");
}

/** Splits a bundle into its certificates. */
export function certificatesIn(bundle: string): string[] {
  return bundle.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\n?/g) ?? [];
}

/**
 * Whether a server that signs with the certificate `ca` should store `received`. False if it is already further.
 * Throws Conflict if `received` differs from the stored rotation, or replaces another CA.
 */
export function acceptsRotation(ca: string, stored: Rotation | undefined, received: Rotation): boolean {
  if (stored !== undefined && isDeepStrictEqual({ ...stored, phase: received.phase }, received)) {
    return ROTATION_PHASES.indexOf(received.phase) >= ROTATION_PHASES.indexOf(stored.phase);
  }
  if (stored === undefined && ca === received.next.ca.cert) return false;
  if (stored === undefined && ca === received.old.ca) return true;
  throw new TriremeError("Conflict", "another rotation has started", { fix: "run tri cluster certs rotate again" });
}
