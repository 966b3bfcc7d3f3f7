import { type PasswordHash, type UserName, parsePasswordHash, parseUserName } from "./text.ts";

/** The key of the htpasswd file in the Secret that `auth-secret` names, as in ingress-nginx. */
export const HTPASSWD_KEY = "auth";

export interface ProxyUser {
  readonly name: UserName;
  readonly hash: PasswordHash;
  /** Approximate CPU time for checking one password. */
  readonly costMs: number;
}

/** A check blocks a thread of the proxy, which all namespaces share. */
const MAX_BCRYPT_COST = 12;
/** Limit for the total cost of a namespace's hashes, because haproxy computes each when it loads its configuration. */
export const MAX_USERS_COST_MS = 2000;
const OTHER_COST_MS = 10;
/** The size of all Secrets with users that an agent parses for one namespace. Its heartbeats share that thread. */
export const MAX_USERS_BYTES = 32 * 1024;
const MAX_LOGINS = MAX_USERS_COST_MS / OTHER_COST_MS;
/** What {@link parseLogins} accepts, for messages. */
export const LOGINS_FORMAT = `NAME:PASSWORD on each line, without a hash, in at most ${MAX_LOGINS} lines and ${MAX_USERS_BYTES / 1024} KiB`;

export const costOfUsers = (users: readonly ProxyUser[]): number => users.reduce((sum, { costMs }) => sum + costMs, 0);

/** Parses an htpasswd file, or returns the reason why the proxy cannot use it. The reason contains no hash. */
export function parseHtpasswd(text: string): ProxyUser[] | string {
  const users = new Map<string, ProxyUser>();
  for (const line of text.split("\n").map((one) => one.trim())) {
    if (line === "" || line.startsWith("#")) continue;
    const [first = "", second = ""] = line.split(":");
    const name = parseUserName(first);
    const hash = parsePasswordHash(second);
    if (name === undefined) return "a user name is not made of letters, digits and . _ @ + -";
    if (hash === undefined) return "a password is not a bcrypt, apr1, SHA-1 or crypt hash";
    const cost = hash.startsWith("$2") ? Number(hash.slice(4, 6)) : undefined;
    if (cost !== undefined && cost > MAX_BCRYPT_COST) {
      return `the hash of ${name} has the bcrypt cost ${cost}, and the limit is ${MAX_BCRYPT_COST}`;
    }
    users.set(name, { name, hash, costMs: Math.max(OTHER_COST_MS, 2 ** (cost ?? 0) / 16) });
  }
  const all = [...users.values()];
  if (all.length === 0) return "there are no users";
  return costOfUsers(all) > MAX_USERS_COST_MS ? "there are too many users for the cost of their hashes" : all;
}

/** Parses the values of a Secret. Returns undefined unless they are one text in the {@link LOGINS_FORMAT}. */
export function parseLogins(values: readonly string[]): { name: UserName; password: string }[] | undefined {
  const lines = values.length === 1 ? values[0]!.split(/\r?\n/).filter(Boolean) : [];
  if (lines.length > MAX_LOGINS || values.some(({ length }) => length > MAX_USERS_BYTES)) return undefined;
  const logins = lines.flatMap((line) => {
    const [, first = "", password = ""] = /^([^:]+):(.+)$/.exec(line) ?? [];
    const name = parseUserName(first);
    // A line of an htpasswd file would turn its hash into the password.
    return name === undefined || parsePasswordHash(password) !== undefined ? [] : { name, password };
  });
  return logins.length > 0 && logins.length === lines.length ? logins : undefined;
}
