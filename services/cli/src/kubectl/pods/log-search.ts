import type { ApiClient } from "@trireme/client";
import { LOGS_PATH, LOG_TIMEOUTS, type LogLine, type LogPage, type LogQuery } from "@trireme/history";
import { getIfServed } from "../objects/get-if-served.ts";

const PAGE_LINES = 10_000;
/** Maximum size of the lines of one query, which arrive newest first and are held until the oldest is known. */
const MAX_CHARACTERS = 100_000_000;
/** Approximate memory of a line without its text. */
const LINE_OVERHEAD = 200;

/** Returns the text that all lines which match one of the patterns contain, so that the nodes can filter. */
export function literalOf(patterns: readonly RegExp[] = []): string | undefined {
  return patterns.length === 1 && /^[\w =:,"'<>@%-]{1,256}$/.test(patterns[0]!.source)
    ? patterns[0]!.source
    : undefined;
}

/**
 * Reads the pages of a search, and keeps the accepted lines: all, or the newest `query.limit`. Returns undefined if the
 * caller may not search.
 */
export async function searchLogs(
  client: Pick<ApiClient, "raw">,
  query: LogQuery,
  accepts: (line: LogLine) => boolean,
): Promise<Omit<LogPage, "truncated"> | undefined> {
  const { limit: wanted = Infinity } = query;
  const read = (until: number | undefined, limit = PAGE_LINES) =>
    getIfServed<LogPage>(client, LOGS_PATH, { ...query, until, limit }, { timeoutMs: LOG_TIMEOUTS.clientMs });
  let page = await read(query.until, Math.min(wanted, PAGE_LINES));
  if (page === undefined) return undefined;
  const { pods } = page;
  const pages: LogLine[][] = [];
  const problems = new Set<string>();
  let size = 0;
  let count = 0;
  let oldest: LogLine | undefined;
  while (page !== undefined) {
    // `until` has whole milliseconds, so a page repeats the first lines of the previous one.
    const before = oldest?.time ?? "~";
    const lines: readonly LogLine[] = page.lines.filter(({ time }) => time < before);
    const accepted = lines.filter(accepts);
    pages.unshift(accepted);
    size += accepted.reduce((sum, { text }) => sum + text.length + LINE_OVERHEAD, 0);
    for (const problem of page.problems) problems.add(problem);
    count += accepted.length;
    if (!page.truncated || count >= wanted) break;
    oldest = lines[0];
    if (oldest === undefined || size > MAX_CHARACTERS) {
      problems.add(`lines before ${oldest?.time ?? before} are left out; narrow the search with --since or --include`);
      break;
    }
    page = await read(Date.parse(oldest.time));
  }
  return { lines: pages.flat().slice(-wanted), pods, problems: [...problems] };
}
