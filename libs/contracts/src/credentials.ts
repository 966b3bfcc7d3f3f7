/** The API that lists and revokes certificates, sessions and ID tokens. Times are milliseconds since the epoch. */

/** GET returns a {@link CredentialList} with the valid credentials. The query `expired` adds expired certificates. */
export const CREDENTIALS_PATH = "/trireme/v1/credentials";

/** POST with the query `id` or `user` returns a {@link Revocation}. */
export const REVOCATIONS_PATH = "/trireme/v1/revocations";

/**
 * The group of the certificate that root on a server issues for one command. Its key is never stored. It cannot be
 * revoked, so that no revocation locks out root.
 */
export const ROOT_GROUP = "system:trireme:root";

export interface ListedCredential {
  readonly kind: "certificate" | "session" | "oidc";
  /** ID tokens have none: they are revoked by user. */
  readonly id?: string | undefined;
  readonly user: string;
  readonly firstUsedAt: number;
  /** Up to a day too early. Servers of 0.5.0 report neither this time nor the next. */
  readonly lastUsedAt?: number | undefined;
  readonly issuedAt?: number | undefined;
  readonly expiresAt: number;
}

const WARNING_MS = 30 * 86_400_000;

/**
 * Returns when the expiry of a certificate or token gets a warning: 30 days before, but not in the first half of its
 * life. Returns Infinity for a temporary one, which is valid for at most 30 days and is meant to expire.
 */
export function expiryWarningAt(issuedAt: number, expiresAt: number): number {
  const lifeMs = expiresAt - issuedAt;
  // The two times may come from different clocks.
  return lifeMs > WARNING_MS + 3600_000 ? expiresAt - Math.min(WARNING_MS, lifeMs / 2) : Infinity;
}

export interface Revocation {
  /** The errors of the servers that have not confirmed it. */
  readonly problems: readonly string[];
}

export interface CredentialList {
  readonly items: readonly ListedCredential[];
  /** The ServiceAccounts of users whose {@link REQUESTERS} have been revoked. */
  readonly revokedAccounts?: readonly string[];
}
