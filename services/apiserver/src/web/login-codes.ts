import { createHash, randomBytes } from "node:crypto";
import { type Clock, TriremeError } from "@trireme/base";
import { type StoreClient, prefixEnd } from "@trireme/store-client";
import { MASTERS } from "../auth/authorizer.ts";
import type { Credential } from "../auth/tokens/claims.ts";
import { flowOf } from "../request/user.ts";

/** A code is stored under its hash, so that neither the store nor a backup can be used to log in. */
const PREFIX = "/logins/";

/** Long enough to compare a fingerprint and accept the browser's warning. */
const CODE_LIFE_MS = 5 * 60_000;

const CODE_BYTES = 24;
const CODE = /^[\w-]{32}$/;

/** Limits on unused codes. Administrators are exempt from the second, so that tenants cannot lock them out. */
const MAX_PER_USER = 20;
const MAX_CODES = 1000;

/** The session token contains the record, and must stay below the limit for tokens. */
const MAX_RECORD_BYTES = 8 * 1024;

/** Maximum number of expired codes that one transaction deletes. */
const MAX_SWEPT = 100;

interface CodeRecord {
  readonly expiresAt: number;
  readonly grant: Credential;
}

/** Single-use login codes. They are in the store, so that each is redeemed at most once in the whole cluster. */
export class LoginCodes {
  private readonly store: StoreClient;
  private readonly clock: Clock;
  private last: Promise<unknown> = Promise.resolve();

  constructor(store: StoreClient, clock: Clock) {
    this.store = store;
    this.clock = clock;
  }

  /** Stores a grant under a new code, and deletes expired ones. Throws TooManyRequests. */
  create(grant: Credential, signal: AbortSignal): Promise<{ code: string; expiresAt: number }> {
    // One at a time, so that concurrent requests exceed the limits by at most one code per server.
    const created = this.last.then(() => this.add(grant, signal));
    this.last = created.catch(() => undefined);
    return created;
  }

  /** Deletes a code and returns its grant. Returns undefined if the code is unknown, used or expired. */
  async redeem(code: string): Promise<Credential | undefined> {
    if (!CODE.test(code)) return undefined;
    const key = keyOf(code);
    // Read first, so that a wrong code causes no write.
    const [found] = (await this.store.range({ key })).kvs;
    if (found === undefined) return undefined;
    const { succeeded } = await this.store.txn({
      compare: [{ key, target: "mod", result: "=", value: found.modRevision }],
      success: [{ deleteRange: { key } }],
    });
    const { expiresAt, grant } = decode(found.value);
    return succeeded && this.clock.now() < expiresAt ? grant : undefined;
  }

  private async add(grant: Credential, signal: AbortSignal): Promise<{ code: string; expiresAt: number }> {
    signal.throwIfAborted();
    const { user } = grant;
    const now = this.clock.now();
    const expiresAt = Math.min(now + CODE_LIFE_MS, grant.expiresAt);
    const value = Buffer.from(JSON.stringify({ expiresAt, grant } satisfies CodeRecord));
    if (value.length > MAX_RECORD_BYTES) {
      throw new TriremeError(
        "BadRequest",
        `User "${user.name}" has too many groups for a session; log in with a token`,
      );
    }
    const { kvs } = await this.store.range({ key: PREFIX, rangeEnd: prefixEnd(PREFIX) });
    const records = kvs.map((kv) => ({ key: kv.key, ...decode(kv.value) }));
    const valid = records.filter((one) => now < one.expiresAt);
    if (valid.filter((one) => flowOf(one.grant.user).key === flowOf(user).key).length >= MAX_PER_USER) {
      throw tooMany(`User "${user.name}" has ${MAX_PER_USER}`);
    }
    if (valid.length >= MAX_CODES && !user.groups.includes(MASTERS)) throw tooMany(`the cluster has ${MAX_CODES}`);
    const expired = records.filter((one) => now >= one.expiresAt).slice(0, MAX_SWEPT);
    const code = randomBytes(CODE_BYTES).toString("base64url");
    const deletions = expired.map(({ key }) => ({ deleteRange: { key } }));
    await this.store.txn({ compare: [], success: [{ put: { key: keyOf(code), value } }, ...deletions] });
    return { code, expiresAt };
  }
}

function keyOf(code: string): string {
  return PREFIX + createHash("sha256").update(code).digest("hex");
}

function decode(value: Uint8Array): CodeRecord {
  return JSON.parse(Buffer.from(value).toString()) as CodeRecord;
}

function tooMany(holder: string): TriremeError {
  return new TriremeError("TooManyRequests", `${holder} unused login links`, {
    fix: `use one, or wait ${CODE_LIFE_MS / 60_000} minutes`,
  });
}
