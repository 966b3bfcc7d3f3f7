import { createHash } from "node:crypto";
import type { TLSSocket } from "node:tls";
import { BoundedMap, TriremeError } from "@trireme/base";
import { tlsPeerOf } from "@trireme/pki";
import type { MetricsAuthorizer } from "@trireme/telemetry";
import type { ApiClient } from "./types.ts";

/** Cache TTLs for allow and deny decisions, as in the kubelet. Administrators always get the shorter one. */
const ALLOWED_MS = 30_000;
const REFUSED_MS = 5_000;

/** How long a stale allow decision is used while no apiserver is reachable. Metrics matter most in an outage. */
const STALE_MS = 600_000;

/** Maximum size of each of the allow and deny caches. The oldest entries are evicted. */
const MAX_CACHED = 256;

/**
 * Maximum reviews per second per source, for callers without a cached allow decision. A review costs several requests,
 * and a client can send a new token each time. The source is the certificate or, for a token, the client address.
 */
const MAX_UNKNOWN_PER_SECOND = 10;

/** Timeout for a review. Shorter than a typical scrape timeout. */
const REVIEW_MS = 4_000;

/** Apiservers forward requests that they have authorized (`nodes/proxy`). */
const SERVERS = "system:apiservers";

/** While no apiserver is reachable, a certificate of this group is accepted unless its last review was negative. */
const MASTERS = "system:masters";

/** The extra of a SubjectAccessReview with the caller's certificate (DER in base64). A revoked one is denied. */
export const CERTIFICATE_EXTRA = "trireme.io/client-certificate";

interface User {
  readonly username: string;
  readonly uid?: string;
  readonly groups?: readonly string[];
  readonly extra?: Readonly<Record<string, readonly string[]>>;
}

interface Decision {
  readonly error: TriremeError | undefined;
  readonly at: number;
}

/**
 * Authorizes requests with a TokenReview and a SubjectAccessReview, like the kubelet, and caches the results. `now`
 * returns monotonic milliseconds. The caller must be allowed to get the path, or the subresource of `node` for it.
 */
export function delegatedAuthorizer(client: ApiClient, now: () => number, node?: string): MetricsAuthorizer {
  // Separate maps, so that rejected callers cannot evict allowed ones.
  const allowed = new BoundedMap<string, Decision>(MAX_CACHED);
  const rejected = new BoundedMap<string, Decision>(MAX_CACHED);
  let second = 0;
  /** Number of reviews per source in the current second. */
  const reviews = new Map<string, number>();

  /** Throws if a source exceeds its limit. */
  function limitReviews(source: string): void {
    const current = Math.floor(now() / 1000);
    if (current !== second) reviews.clear();
    second = current;
    const count = (reviews.get(source) ?? 0) + 1;
    reviews.set(source, count);
    if (count > MAX_UNKNOWN_PER_SECOND)
      throw new TriremeError("TooManyRequests", "too many requests from unauthorized callers");
  }

  async function reviewAccess(user: User | string, path: string): Promise<TriremeError | undefined> {
    const found = typeof user === "string" ? await userOfToken(client, user) : user;
    if (found === undefined) return new TriremeError("Unauthorized", "Unauthorized: invalid token");
    const { username, uid, groups = [], extra } = found;
    const subresources = node === undefined ? [] : nodeSubresourcesOf(path);
    const alternatives = [
      ...subresources.map((subresource) => ({
        resourceAttributes: { verb: "get", version: "v1", resource: "nodes", subresource, name: node },
      })),
      { nonResourceAttributes: { verb: "get", path } },
    ];
    for (const attributes of alternatives) {
      if (await isAllowed(client, { user: username, groups, uid, extra, ...attributes })) return undefined;
    }
    const denied = [...subresources.map((name) => `resource "nodes/${name}"`), `path "${path}"`].join(" or ");
    return new TriremeError("Forbidden", `forbidden: User "${username}" cannot get ${denied}`);
  }

  return async ({ socket, authorization, path }) => {
    const caller = callerOf(socket, authorization);
    const groups = typeof caller === "string" ? [] : (caller.groups ?? []);
    if (groups.includes(SERVERS)) return;
    const isMaster = groups.includes(MASTERS);
    const id = createHash("sha256").update(JSON.stringify(caller)).digest("base64");
    // An administrator may get all paths, or is revoked.
    const key = isMaster ? id : `${id} ${path}`;
    const known = allowed.get(key) ?? rejected.get(key);
    const age = known === undefined ? Infinity : now() - known.at;
    let decision = known;
    if (known === undefined || age > (known.error === undefined && !isMaster ? ALLOWED_MS : REFUSED_MS)) {
      try {
        if (!allowed.has(key)) limitReviews(typeof caller === "string" ? `${socket.remoteAddress}` : id);
        const reviewed = reviewAccess(caller, path);
        decision = { error: await (isMaster ? reviewed.catch(() => rejected.get(key)?.error) : reviewed), at: now() };
        for (const decisions of [allowed, rejected]) decisions.delete(key);
        const decisions = decision.error === undefined ? allowed : rejected;
        decisions.set(key, decision);
      } catch (thrown) {
        if (known === undefined || known.error !== undefined || age > STALE_MS) {
          const message = "failed to authorize: no apiserver is reachable; please try again";
          throw new TriremeError("ServiceUnavailable", message, { cause: thrown });
        }
      }
    }
    if (decision?.error !== undefined) throw decision.error;
  };
}

/** Returns the subresources of a Node that each grant access to a path of its kubelet. */
function nodeSubresourcesOf(path: string): string[] {
  const first = path.split("/")[1];
  if (first === "metrics" || first === "stats") return [first];
  return first === "pods" ? [first, "proxy"] : ["proxy"];
}

async function isAllowed(client: ApiClient, spec: object): Promise<boolean> {
  const { status } = await review<{ allowed?: boolean }>(client, "authorization.k8s.io", "SubjectAccessReview", spec);
  return status.allowed === true;
}

/** Identifies the caller: returns the user from a verified client certificate, or else the bearer token. */
function callerOf(socket: TLSSocket, authorization: string | undefined): User | string {
  const { certificate, problem } = tlsPeerOf(socket);
  if (problem !== undefined) {
    throw new TriremeError("Unauthorized", `Unauthorized: invalid client certificate (${problem})`);
  }
  if (certificate !== undefined) {
    // Repeated attributes are arrays, although the type declaration says otherwise.
    const { CN, O } = certificate.subject as { CN?: string | string[]; O?: string | string[] };
    const username = [CN].flat()[0];
    if (username === undefined || username === "") {
      throw new TriremeError("Unauthorized", "Unauthorized: the subject of the client certificate has no common name");
    }
    const extra = { [CERTIFICATE_EXTRA]: [certificate.raw.toString("base64")] };
    return { username, groups: [...(O === undefined ? [] : [O].flat()), "system:authenticated"], extra };
  }
  const token = /^Bearer +(\S+) *$/i.exec(authorization ?? "")?.[1];
  if (token !== undefined) return token;
  const message = "Unauthorized: a client certificate of the cluster's CA or a ServiceAccount token is required";
  throw new TriremeError("Unauthorized", message);
}

async function userOfToken(client: ApiClient, token: string): Promise<User | undefined> {
  const { status } = await review<{ authenticated?: boolean; user?: User }>(
    client,
    "authentication.k8s.io",
    "TokenReview",
    { token },
  );
  return status.authenticated === true ? status.user : undefined;
}

async function review<S>(client: ApiClient, group: string, kind: string, spec: object): Promise<{ status: S }> {
  const path = `/apis/${group}/v1/${kind.toLowerCase()}s`;
  const body = { apiVersion: `${group}/v1`, kind, spec };
  const response = await client.raw("POST", path, { body, timeoutMs: REVIEW_MS });
  if (response.status >= 400) {
    throw new TriremeError(
      "ServiceUnavailable",
      `${kind} failed with status ${response.status}: ${response.body.toString("utf8")}`,
    );
  }
  return JSON.parse(response.body.toString("utf8")) as { status: S };
}
