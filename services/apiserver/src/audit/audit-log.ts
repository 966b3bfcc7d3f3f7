import type { AuditPolicy } from "@trireme/api-machinery";
import type { Clock } from "@trireme/base";
import { type AuditEvent, type AuditQuery, type AuditSearchResult, matchesAuditQuery } from "@trireme/extensions";
import type { Logger } from "@trireme/telemetry";
import { ANONYMOUS } from "../request/user.ts";
import { LogFiles } from "./log-files.ts";
import type { AuditSink } from "./request-audit.ts";

const MIB = 1024 * 1024;

/** Maximum size of the events that a search returns from one set of files. */
export const MAX_SEARCH_CHARACTERS = 8 * MIB;

export interface AuditLogParts {
  readonly server: string;
  /** Without a directory, events are discarded. */
  readonly dir: string | undefined;
  readonly policy: () => AuditPolicy;
  readonly onEvent: () => void;
  readonly onDropped: () => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/** This server's audit log. Unauthenticated requests have their own files, so that a flood cannot rotate out others. */
export class AuditLog implements AuditSink {
  readonly server: string;
  readonly clock: Clock;
  readonly policy: () => AuditPolicy;
  private readonly onEvent: () => void;
  private readonly files: { readonly main: LogFiles; readonly unauthenticated: LogFiles } | undefined;

  constructor({ server, dir, policy, onEvent, ...parts }: AuditLogParts) {
    this.server = server;
    this.clock = parts.clock;
    this.policy = policy;
    this.onEvent = onEvent;
    if (dir === undefined) return;
    this.files = {
      main: new LogFiles({ ...parts, dir, name: "audit.log", files: 10, fileBytes: 10 * MIB }),
      unauthenticated: new LogFiles({ ...parts, dir, name: "unauthenticated.log", files: 2, fileBytes: 5 * MIB }),
    };
  }

  write(event: AuditEvent): void {
    // A join is anonymous, but succeeds only with a valid token.
    const isJoin = event.verb === "post" && (event.responseStatus?.code ?? Infinity) < 300;
    const isUnauthenticated = event.user.username === ANONYMOUS.name && !isJoin;
    this.files?.[isUnauthenticated ? "unauthenticated" : "main"].append(JSON.stringify(event));
    this.onEvent();
  }

  async search(query: AuditQuery, signal: AbortSignal): Promise<AuditSearchResult> {
    if (this.files === undefined) {
      return { events: [], truncated: false, problems: [`${this.server} has no audit log: --audit-dir is not set`] };
    }
    const results = Object.values(this.files).map(async (files) => ({
      ...(await searchFiles(files, query, signal)),
      problems: files.problems().map((problem) => `${this.server} ${problem}`),
    }));
    return mergeResults(await Promise.all(results), query.limit);
  }

  async close(): Promise<void> {
    await Promise.all(Object.values(this.files ?? {}).map((files) => files.close()));
  }
}

/** Returns the newest `limit` events of several results. */
export function mergeResults(results: readonly AuditSearchResult[], limit: number): AuditSearchResult {
  const events = results
    .flatMap((result) => result.events)
    .toSorted((a, b) => Date.parse(a.stageTimestamp) - Date.parse(b.stageTimestamp));
  return {
    events: events.slice(-limit),
    truncated: events.length > limit || results.some(({ truncated }) => truncated),
    problems: results.flatMap(({ problems }) => problems),
  };
}

async function searchFiles(
  files: LogFiles,
  query: AuditQuery,
  signal: AbortSignal,
): Promise<Omit<AuditSearchResult, "problems">> {
  let newer: string[] = [];
  let characters = 0;
  let truncated = false;
  for await (const lines of files.read()) {
    const found: string[] = [];
    for await (const line of lines) {
      signal.throwIfAborted();
      if (!matches(line, query)) continue;
      found.push(line);
      characters += line.length;
      while (found.length + newer.length > query.limit || characters > MAX_SEARCH_CHARACTERS) {
        characters -= found.shift()!.length;
        truncated = true;
      }
    }
    newer = [...found, ...newer];
    if (truncated) break;
  }
  return { events: newer.map((line) => JSON.parse(line) as AuditEvent), truncated };
}

function matches(line: string, query: AuditQuery): boolean {
  try {
    return matchesAuditQuery(JSON.parse(line) as AuditEvent, query);
  } catch (thrown) {
    // The line is being written, or a power failure has left it incomplete.
    if (thrown instanceof SyntaxError) return false;
    throw thrown;
  }
}
