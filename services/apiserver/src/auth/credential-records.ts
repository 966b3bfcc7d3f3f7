import type { KubeObject } from "@trireme/api";
import { BoundedMap, type Clock } from "@trireme/base";
import type { ListedCredential } from "@trireme/contracts";
import { FairSet } from "@trireme/overload";
import type { StoreClient } from "@trireme/store-client";
import type { Logger } from "@trireme/telemetry";
import { type Requester, flowOf } from "../request/user.ts";
import { decodeObject, encodeObject } from "../storage/codec.ts";
import { CREDENTIALS, prefixOf } from "../storage/keys.ts";
import type { WatchCache } from "../storage/watch-cache.ts";
import type { Credential } from "./tokens/claims.ts";

/** Limits for each kind of credential. A session ends with its record; other credentials only leave the list. */
const BOUNDS = { members: 5000, perGroup: 50 };

/** A transaction has at most 128 operations. */
const MAX_OPERATIONS = 100;

/** Minimum interval at which a server writes the record of one certificate, or of one user of an issuer. */
const RECORD_EVERY_MS = 60_000;

/** How often the use of a certificate is recorded. A certificate that is no longer used may have been replaced. */
const USE_EVERY_MS = 86_400_000;

const KINDS = ["certificate", "session", "oidc"] as const;
const PREFIX = prefixOf(CREDENTIALS);

/** The record of a credential that was first used at `time`, or a revocation at that time. */
interface Entry extends KubeObject {
  readonly time: number;
  readonly credential?: Credential;
  /** When the record was last written. Servers of 0.5.0 do not write it. */
  readonly usedAt?: number;
}

interface RecordParts {
  readonly store: StoreClient;
  readonly cache: WatchCache;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * The credentials in use, and the revocations. They are in the store and the watch cache but are no API objects, so
 * that no apply, deletion or undo can revert a revocation.
 */
export class CredentialRecords {
  private readonly parts: RecordParts;
  private readonly recordedAt = new BoundedMap<string, number>(BOUNDS.members);

  constructor(parts: RecordParts) {
    this.parts = parts;
  }

  /** Reads the store only for a session that is not cached and, unless `allowsStale`, while the cache is filling. */
  async isRevoked({ user, issuedAt, key, session }: Credential, allowsStale: boolean): Promise<boolean> {
    if (issuedAt === undefined) return false;
    if (await this.hasRevocation({ name: user.name, issuedAt, key }, allowsStale)) return true;
    if (session === undefined) return false;
    const path = `session/${session}`;
    // Another server may have just started the session.
    return ((await this.get(path, allowsStale)) ?? (await this.stored(path, false))) === undefined;
  }

  /** Unlike {@link isRevoked}, returns false for a session that has only lost its record, as at a logout. */
  async hasRevocation({ name, issuedAt, key, session }: Requester, allowsStale: boolean): Promise<boolean> {
    if (issuedAt === undefined) return false;
    if (issuedAt <= ((await this.get(revokedUser(name), allowsStale))?.time ?? -Infinity)) return true;
    if (key !== undefined && (await this.get(revokedKey(key), allowsStale)) !== undefined) return true;
    return session !== undefined && (await this.get(revokedSession(session), allowsStale)) !== undefined;
  }

  /** Records a certificate or ID token in the background, unless it has a current record. */
  observe(credential: Credential): void {
    const { cache, clock, log } = this.parts;
    const path = pathOf(credential);
    const { credential: recorded, usedAt = 0 } = this.cached(path) ?? {};
    const isOutdated = credential.key !== undefined && clock.now() - usedAt >= USE_EVERY_MS;
    const expiresAt = recorded?.expiresAt ?? 0;
    if (!cache.synced || expiresAt > credential.expiresAt || (expiresAt === credential.expiresAt && !isOutdated))
      return;
    if (clock.monotonic() - (this.recordedAt.get(path) ?? -Infinity) < RECORD_EVERY_MS) return;
    this.recordedAt.set(path, clock.monotonic());
    this.add(credential).catch((err: unknown) => log.warn("failed to record credential", { err }));
  }

  /** Records a credential, and deletes the records of its kind that have expired or exceed the limits. */
  async add(credential: Credential): Promise<void> {
    const path = pathOf(credential);
    const now = this.parts.clock.now();
    const others = this.list([kindOf(credential)]).filter((one) => pathOf(one.credential) !== path);
    const kept = new FairSet<Credential>(BOUNDS);
    const obsolete = [...others.map((one) => one.credential), credential].flatMap((one) =>
      one !== credential && one.expiresAt <= now ? one : (kept.add(one, flowOf(one.user).key) ?? []),
    );
    // A user of an issuer can have kilobytes of groups.
    const recorded = { ...credential, user: { name: credential.user.name, groups: [] } };
    const entry = { time: this.cached(path)?.time ?? now, credential: recorded, usedAt: now };
    await this.write([put(path, entry), ...obsolete.slice(0, MAX_OPERATIONS).map((one) => remove(pathOf(one)))]);
  }

  /** Returns the cached records, oldest first. They include revoked and expired credentials. */
  list(kinds: readonly ListedCredential["kind"][] = KINDS): (Entry & { readonly credential: Credential })[] {
    return kinds
      .flatMap((kind) => [...this.parts.cache.of(CREDENTIALS).range(`${kind}/`)])
      .map(({ object }) => object as Required<Entry>)
      .toSorted((a, b) => a.time - b.time);
  }

  /** Ends a session, or all certificates for a key, with the sessions and tokens that they have requested. */
  revoke(credential: Credential): Promise<void> {
    const entry = { time: this.parts.clock.now() };
    if (credential.session === undefined) return this.write([put(revokedKey(credential.key!), entry)]);
    return this.write([remove(pathOf(credential)), put(revokedSession(credential.session), entry)]);
  }

  /** Deletes a record. That ends a session, but not the tokens that it has requested. A certificate stays valid. */
  forget(credential: Credential): Promise<void> {
    return this.write([remove(pathOf(credential))]);
  }

  /** Ends all credentials that a user has received so far, also unrecorded ones. */
  revokeUser(name: string): Promise<void> {
    const certificates = this.list(["certificate"]).filter(({ credential }) => credential.user.name === name);
    const keys = certificates.slice(-MAX_OPERATIONS).map(({ credential }) => revokedKey(credential.key!));
    return this.write([revokedUser(name), ...keys].map((path) => put(path, { time: this.parts.clock.now() })));
  }

  private get(path: string, allowsStale: boolean): Entry | undefined | Promise<Entry | undefined> {
    return allowsStale || this.parts.cache.synced ? this.cached(path) : this.stored(path, true);
  }

  private cached(path: string): Entry | undefined {
    return this.parts.cache.of(CREDENTIALS).get(path)?.object as Entry | undefined;
  }

  /** A serializable read needs no quorum. */
  private async stored(path: string, serializable: boolean): Promise<Entry | undefined> {
    const [found] = (await this.parts.store.range({ key: PREFIX + path, serializable })).kvs;
    return found && (decodeObject(found.value, found.modRevision) as Entry);
  }

  private async write(success: ReturnType<typeof put | typeof remove>[]): Promise<void> {
    await this.parts.store.txn({ compare: [], success });
  }
}

export function kindOf({ session, key }: Credential): ListedCredential["kind"] {
  return session !== undefined ? "session" : key !== undefined ? "certificate" : "oidc";
}

export function idOf({ session, key }: Credential): string | undefined {
  return session ?? key;
}

// Keys are UTF-8, which cannot represent the lone surrogates that the claim of an ID token may contain.
const pathOf = (one: Credential): string => `${kindOf(one)}/${idOf(one) ?? one.user.name.toWellFormed()}`;
const revokedUser = (name: string): string => `revoked-user/${name.toWellFormed()}`;
const revokedSession = (id: string): string => `revoked-session/${id}`;
const revokedKey = (key: string): string => `revoked-key/${key}`;

function put(path: string, entry: Omit<Entry, "metadata">) {
  return { put: { key: PREFIX + path, value: encodeObject({ metadata: { name: path }, ...entry }) } };
}

function remove(path: string) {
  return { deleteRange: { key: PREFIX + path } };
}
