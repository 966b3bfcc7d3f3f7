import { TriremeError, errorFrom, parseJson } from "@trireme/base";
import { AUDIT_PATH, type AuditQuery, type AuditSearchResult } from "@trireme/contracts";
import { type AuditLog, MAX_SEARCH_CHARACTERS, mergeResults } from "../audit/audit-log.ts";
import { sendJson } from "../http/exchange.ts";
import { type Authorize, type Route, get } from "../http/routes.ts";
import { isTrue } from "../request/query.ts";
import { authorizeServer } from "./server-access.ts";
import type { ServerPeers } from "./server-peers.ts";

const LOCAL_PATH = `${AUDIT_PATH}/local`;
const DEFAULT_LIMIT = 100;
const MAX_LIMIT = 10_000;

/** A server may read all its files. A character has up to 3 bytes, or 6 as an escape of JSON. */
const PEER_LIMITS = { timeoutMs: 30_000, maxBytes: 7 * MAX_SEARCH_CHARACTERS };

/** Routes that search the audit log: of all servers for administrators, and of this one for other servers. */
export function auditRoutes(authorize: Authorize, audit: AuditLog, peers: ServerPeers): Route[] {
  const searchPeer = (address: string, query: URLSearchParams): Promise<AuditSearchResult> =>
    peers
      .call(address, "GET", `${LOCAL_PATH}?${query.toString()}`, undefined, PEER_LIMITS)
      .then((text) => parseJson(text) as AuditSearchResult, incomplete);
  return [
    get(AUDIT_PATH, authorize, async ({ query, response, signal }) => {
      const parsed = parseQuery(query);
      const others = peers.others().then(
        (addresses) => Promise.all(addresses.map((address) => searchPeer(address, query))),
        (thrown: unknown) => [incomplete(thrown)],
      );
      const results = await Promise.all([audit.search(parsed, signal).catch(incomplete), others]);
      sendJson(response, 200, mergeResults(results.flat(), parsed.limit));
    }),
    get(LOCAL_PATH, authorizeServer, async ({ query, response, signal }) => {
      sendJson(response, 200, await audit.search(parseQuery(query), signal));
    }),
  ];
}

function incomplete(thrown: unknown): AuditSearchResult {
  return { events: [], truncated: false, problems: [errorFrom(thrown).message] };
}

function parseQuery(query: URLSearchParams): AuditQuery {
  const text = (name: string): string | undefined => query.get(name) ?? undefined;
  const integer = (name: string, min: number, max: number): number | undefined => {
    const value = text(name);
    if (value === undefined) return undefined;
    if (/^-?\d+$/.test(value) && Number(value) >= min && Number(value) <= max) return Number(value);
    throw new TriremeError("BadRequest", `${name}: Invalid value: "${value}": must be between ${min} and ${max}`);
  };
  return {
    user: text("user"),
    verb: text("verb"),
    resource: text("resource"),
    namespace: text("namespace"),
    name: text("name"),
    refused: isTrue(query, "refused"),
    since: integer("since", Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER),
    until: integer("until", Number.MIN_SAFE_INTEGER, Number.MAX_SAFE_INTEGER),
    limit: integer("limit", 1, MAX_LIMIT) ?? DEFAULT_LIMIT,
  };
}
