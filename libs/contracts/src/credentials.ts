/** The API that lists and revokes certificates, sessions and ID tokens. Times are milliseconds since the epoch. */

/** GET returns a {@link CredentialList} with the valid credentials. */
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
  readonly expiresAt: number;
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
