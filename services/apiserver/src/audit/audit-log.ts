import type { AuditPolicy } from "@trireme/api-machinery";
import { type Clock, parseJson } from "@trireme/base";
import { type AuditEvent, type AuditQuery, type AuditSearchResult, matchesAuditQuery } from "@trireme/contracts";
import { LogFiles } from "./log-files.ts";
import type { AuditSink } from "./request-audit.ts";
import { shareOf } from "./shares.ts";
import { AuditWebhook, type WebhookParts } from "./webhook.ts";

const MIB = 1024 * 1024;

const MAX_LOG_BYTES = 128 * MIB;

/** Maximum size of the events that a search returns from one server. */
export const MAX_SEARCH_CHARACTERS = 8 * MIB;

export interface AuditLogParts extends WebhookParts {
  readonly server: string;
  /** Without a directory, no files are written. */
  readonly dir: string | undefined;
  readonly policy: () => AuditPolicy;
  readonly onEvent: () => void;
}

/** This server's audit log: its files, and the webhook. */
export class AuditLog implements AuditSink {
  readonly server: string;
  readonly clock: Clock;
  readonly policy: () => AuditPolicy;
  private readonly onEvent: () => void;
  private readonly files: LogFiles | undefined;
  private readonly webhook: AuditWebhook;

  constructor({ server, dir, policy, onEvent, ...parts }: AuditLogParts) {
    this.server = server;
    this.clock = parts.clock;
    this.policy = policy;
    this.onEvent = onEvent;
    this.files = dir === undefined ? undefined : new LogFiles({ ...parts, dir, maxBytes: MAX_LOG_BYTES });
    this.webhook = new AuditWebhook(parts);
  }

  write(event: AuditEvent): void {
    const text = JSON.stringify(event);
    const line = { text, share: shareOf(event), bytes: Buffer.byteLength(text), time: this.clock.now() };
    this.files?.queue.add(line);
    this.webhook.add(line);
    this.onEvent();
  }

  async search(query: AuditQuery, signal: AbortSignal): Promise<AuditSearchResult> {
    if (this.files === undefined) {
      return { events: [], truncated: false, problems: [`${this.server} has no audit log: --audit-dir is not set`] };
    }
    const { events, truncated } = await searchFiles(this.files, query, signal);
    const since = truncated ? Date.parse(events[0]!.stageTimestamp) : (query.since ?? 0);
    const problems = [...this.files.problems(since), ...this.webhook.problems(since)];
    return { events, truncated, problems: problems.map((problem) => `${this.server} ${problem}`) };
  }

  async close(): Promise<void> {
    await Promise.all([this.files?.queue.close(), this.webhook.close()]);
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
  /** Newest first. */
  const found: { event: AuditEvent; time: number; characters: number }[] = [];
  /** The time of the newest match that was left out. */
  let omitted = -Infinity;
  let characters = 0;
  for (const file of await files.list()) {
    if (file.time < (query.since ?? 0) || file.time <= omitted) break;
    signal.throwIfAborted();
    for (const line of (await file.read()).toReversed()) {
      const event = parseLine(line);
      if (event === undefined || !matchesAuditQuery(event, query)) continue;
      const time = Date.parse(event.stageTimestamp);
      if (time <= omitted) continue;
      found.push({ event, time, characters: line.length });
      characters += line.length;
    }
    found.sort((a, b) => b.time - a.time);
    while (found.length > query.limit || characters > MAX_SEARCH_CHARACTERS) {
      const oldest = found.pop()!;
      characters -= oldest.characters;
      omitted = oldest.time;
    }
  }
  return { events: found.map(({ event }) => event).toReversed(), truncated: omitted > -Infinity };
}

function parseLine(line: string): AuditEvent | undefined {
  try {
    return parseJson(line) as AuditEvent;
  } catch (thrown) {
    // The line is being written, or a power failure has left it incomplete.
    if (thrown instanceof SyntaxError) return undefined;
    throw thrown;
  }
}
