import { apiGroupOf } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { CHANGE_PATH, HISTORY_PATH, type HistoryPage } from "@trireme/history";
import type { Authorizer } from "../auth/authorizer.ts";
import { type Exchange, nextTurn, sendBytes, sendJson } from "../http/exchange.ts";
import { type Route, get } from "../http/routes.ts";
import { forbiddenMessage } from "../request/policy.ts";
import { booleanOf, integerOf } from "../request/query.ts";
import type { WatchCache } from "../storage/watch-cache.ts";
import { authorizeServer } from "../trust/server-access.ts";
import { RECORDS_PATH, recordPage } from "./backfill.ts";
import type { History } from "./history.ts";
import { Reader } from "./reader.ts";
import { positionOf } from "./records.ts";
import { type Query, type Search, findChange, searchEntries } from "./search.ts";

const DEFAULT_LIMIT = 100;
const MAX_LIMIT = 5000;

/** A page ends early at this size. It fits {@link MAX_LIMIT} ordinary entries. */
const MAX_PAGE_CHARACTERS = 4 * 1024 * 1024;

/** Every authenticated user may call these routes, since they authorize each entry. */
const perEntry = (): void => {};

export function historyRoutes(
  history: History,
  { authorizer, cache }: { readonly authorizer: Authorizer; readonly cache: WatchCache },
): Route[] {
  const { archive } = history;
  const searchOf = ({ caller, response, signal }: Exchange): Search => ({
    archive,
    reader: new Reader(caller.user, authorizer, cache, archive.segments),
    pause: () => nextTurn(response).then(() => signal.throwIfAborted()),
  });
  return [
    get(HISTORY_PATH, perEntry, async (exchange) => {
      const query = parseQuery(exchange.query);
      const problems = await history.catchUp();
      const page = await searchEntries(searchOf(exchange), query);
      sendBytes(exchange.response, 200, renderPage({ ...page, problems: [...problems, ...page.problems] }));
    }),
    get(CHANGE_PATH, perEntry, async (exchange) => {
      const id = exchange.query.get("id") ?? "";
      if (positionOf(id) === undefined) throw invalid("id", id, "must be the id of a change, such as 1234");
      const problems = await history.catchUp();
      await sendChange(exchange, searchOf(exchange), id, problems);
    }),
    get(RECORDS_PATH, authorizeServer, async ({ query, response }) => {
      const [after = 0, until = 0, segment = 0] = ["after", "until", "segment"].map((name) => integerOf(query, name));
      await history.flush();
      sendJson(response, 200, await recordPage(archive, after, until, segment));
    }),
  ];
}

async function sendChange(exchange: Exchange, search: Search, id: string, problems: readonly string[]): Promise<void> {
  const record = await findChange(search, id);
  if (record === undefined) {
    const reasons = ["it may have expired, or you may not read its object", ...problems];
    throw new TriremeError("NotFound", `change ${id} not found: ${reasons.join("; ")}`);
  }
  const { entry } = record.row;
  const { apiVersion, resource, namespace, name } = entry.object;
  const group = apiGroupOf(entry.object.apiVersion);
  const version = apiVersion.slice(apiVersion.indexOf("/") + 1);
  exchange.audit.received("get", { resource, namespace, name, apiGroup: group || undefined, apiVersion: version });
  if (!search.reader.mayGet(record.row)) {
    const attributes = { verb: "get", group, resource, namespace, name };
    throw new TriremeError("Forbidden", forbiddenMessage(exchange.caller.user, attributes));
  }
  sendBytes(exchange.response, 200, `{"change":${JSON.stringify(entry)},${record.objects}}`);
}

function renderPage({ entries, ...rest }: HistoryPage): string {
  const parts: string[] = [];
  for (let characters = 0; parts.length < entries.length && characters < MAX_PAGE_CHARACTERS;) {
    parts.push(JSON.stringify(entries[parts.length]));
    characters += parts.at(-1)!.length;
  }
  const next = parts.length < entries.length ? entries[parts.length - 1]!.id : rest.continue;
  return `{"entries":[${parts.join(",")}],${JSON.stringify({ ...rest, continue: next }).slice(1)}`;
}

function parseQuery(query: URLSearchParams): Query {
  const text = (name: string): string | undefined => query.get(name) || undefined;
  const type = text("type");
  const token = text("continue");
  if (type !== undefined && type !== "change" && type !== "event")
    throw invalid("type", type, "must be change or event");
  const limit = integerOf(query, "limit") ?? DEFAULT_LIMIT;
  if (limit < 1 || limit > MAX_LIMIT) throw invalid("limit", String(limit), `must be between 1 and ${MAX_LIMIT}`);
  const before = token === undefined ? undefined : positionOf(token);
  if (token !== undefined && before === undefined) throw invalid("continue", token, "must come from a previous page");
  return {
    type,
    namespace: text("namespace"),
    resource: text("resource"),
    name: text("name"),
    command: text("command"),
    system: booleanOf(query, "system"),
    since: integerOf(query, "since"),
    until: integerOf(query, "until"),
    limit,
    before,
  };
}

function invalid(name: string, value: string, rule: string): TriremeError {
  return new TriremeError("BadRequest", `${name}: Invalid value: ${JSON.stringify(value)}: ${rule}`);
}
