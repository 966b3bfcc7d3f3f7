import { CHANGE_PATH, type ChangeObjects, HISTORY_PATH, type HistoryPage, type HistoryQuery } from "./changes.ts";
import type { Send } from "./undo/types.ts";

const PAGE_SIZE = 5000;
/** Bounds the memory and the time of one query. */
const MAX_PAGES = 20;

/** Reads pages until it has `query.limit` entries or all of them. `continue` is set in the result if more may match. */
export async function readHistory(send: Send, query: HistoryQuery): Promise<HistoryPage> {
  const { limit = Number.POSITIVE_INFINITY } = query;
  let all: HistoryPage = { entries: [], continue: query.continue, keptSince: 0, problems: [] };
  for (let pages = 0; pages < MAX_PAGES; pages++) {
    const next = { ...query, limit: Math.min(PAGE_SIZE, limit - all.entries.length), continue: all.continue };
    const parameters = Object.entries(next).flatMap(([key, value]) =>
      value === undefined ? [] : [`${key}=${encodeURIComponent(value)}`],
    );
    const page = (await send("GET", `${HISTORY_PATH}?${parameters.join("&")}`)) as HistoryPage;
    const problems = [...new Set([...all.problems, ...page.problems])];
    all = { ...page, entries: [...all.entries, ...page.entries], problems };
    if (all.continue === undefined || all.entries.length >= limit) break;
  }
  return all;
}

/** Returns a change with its objects, also for the id of a command that is derived from it. Throws NotFound. */
export async function readChange(send: Send, id: string): Promise<ChangeObjects> {
  return (await send("GET", `${CHANGE_PATH}?id=${encodeURIComponent(id.replace(/c$/, ""))}`)) as ChangeObjects;
}
