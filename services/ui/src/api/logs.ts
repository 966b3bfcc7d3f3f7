import { keepPreviousData, useQuery } from "@tanstack/react-query";
import { LOGS_PATH, LOG_TIMEOUTS, type LogLine, type LogPage, type LogQuery } from "@trireme/history";
import { readContext, resumeTime, withLines } from "../model/log-tail.ts";
import { type Range, boundsOf } from "../model/range.ts";
import { queries } from "./access.ts";
import { request } from "./http.ts";

const PAGE_LINES = 2000;

function search(query: LogQuery, signal: AbortSignal): Promise<LogPage> {
  return request(LOGS_PATH, { query: { limit: PAGE_LINES, ...query }, signal, timeoutMs: LOG_TIMEOUTS.clientMs });
}

/** Reads the newest lines of a range, and then adds those that follow, until the range has ended. */
export function useLog(query: LogQuery, range: Range, enabled: boolean) {
  const queryKey = [LOGS_PATH, query, range];
  return useQuery({
    queryKey,
    queryFn: async ({ signal }): Promise<LogPage> => {
      const known = queries.getQueryData<LogPage>(queryKey);
      const bounds = boundsOf(range, Date.now());
      const since = Math.max(resumeTime(known?.lines ?? []) ?? 0, bounds.since);
      const page = await search({ ...query, ...bounds, since }, signal);
      // If more than a page was written since the last request, starting again leaves no hidden gap.
      if (known === undefined || page.truncated || since === bounds.since) return page;
      // The lines that an earlier request has missed are still missing.
      const problems = known.problems.length > 0 ? known.problems : page.problems;
      const lines = withLines(known.lines, page.lines);
      return { ...page, lines, problems, truncated: known.truncated || lines[0]!.time > known.lines[0]!.time };
    },
    enabled,
    gcTime: 0,
    structuralSharing: false,
    refetchInterval: () => isOpen(range) && 1500,
    placeholderData: keepPreviousData,
  });
}

/** Drops the lines that were read, and reads them again. */
export const searchAgain = (): void => void queries.resetQueries({ queryKey: [LOGS_PATH] });

/** Reads the pods of a range. The lines on the page may be those of one pod, and of the last seconds. */
export function useLogPods(query: LogQuery, range: Range, enabled: boolean): LogPage["pods"] {
  const { data } = useQuery({
    queryKey: [LOGS_PATH, "pods", query, range],
    queryFn: ({ signal }) => search({ ...query, ...boundsOf(range, Date.now()), limit: 1 }, signal),
    enabled,
    refetchInterval: () => isOpen(range) && 10_000,
    placeholderData: keepPreviousData,
  });
  return data?.pods ?? [];
}

export function useLogContext(query: LogQuery, line: LogLine) {
  return useQuery({
    queryKey: [LOGS_PATH, "context", query, line],
    queryFn: ({ signal }) => readContext(line, (bounds) => search({ ...query, ...bounds }, signal)),
    staleTime: Infinity,
    gcTime: 0,
  });
}

const isOpen = (range: Range): boolean => typeof range === "string" || range.until > Date.now();
