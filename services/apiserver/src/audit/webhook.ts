import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { SECRETS, type Secret, formatTime } from "@trireme/api";
import type { Clock } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import type { WatchCache } from "../storage/watch-cache.ts";
import { type Line, LineQueue } from "./line-queue.ts";

/** A Secret and not a setting, because nodes read the settings. */
const SECRET = "kube-system/trireme-audit-webhook";
const KEYS = ["url", "token", "ca.crt", "tls.crt", "tls.key"];

const FLUSH_MS = 1000;
const TIMEOUT_MS = 10_000;

/** Maximum time for which the last delivery delays a shutdown. */
const CLOSE_MS = 2000;

/** A batch ends at this size, so that it stays below 1 MiB, a common limit of receivers. */
const BATCH_BYTES = 512 * 1024;

/** Statuses that reject the content of a batch. Retries would block all later events. */
const FINAL_STATUSES = [400, 413, 422];

export interface WebhookParts {
  readonly cache: Pick<WatchCache, "of" | "synced">;
  readonly onDropped: () => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Posts events as EventLists, like the webhook backend of Kubernetes. A retry may repeat events. */
export class AuditWebhook {
  private readonly parts: WebhookParts;
  private readonly queue: LineQueue;
  private readonly closed = new AbortController();
  /** The time of the newest event that was dropped. */
  private lostAt = -Infinity;

  constructor(parts: WebhookParts) {
    this.parts = parts;
    const deliver = (lines: readonly Line[]) => this.deliver(lines);
    this.queue = new LineQueue({ ...parts, flushMs: FLUSH_MS, deliver, onDropped: (line) => this.drop(line) });
  }

  add(line: Line): void {
    if (!this.parts.cache.synced || this.secret() !== undefined) this.queue.add(line);
  }

  /** Returns the reasons why the receiver lacks events since a time. */
  problems(since: number): string[] {
    if (this.secret() === undefined) return [];
    const { failure } = this.queue;
    return [
      ...(failure === undefined ? [] : [`cannot send to the webhook of Secret ${SECRET}: ${failure}`]),
      ...(this.lostAt < since ? [] : [`has dropped events for its webhook before ${formatTime(this.lostAt + 1000)}`]),
    ];
  }

  close(): Promise<void> {
    return this.queue.close().finally(this.parts.clock.after(CLOSE_MS, () => this.closed.abort()));
  }

  private secret(): Secret | undefined {
    return this.parts.cache.of(SECRETS).get(SECRET)?.object;
  }

  private async deliver(lines: readonly Line[]): Promise<void> {
    // A cache that is filling has no destination, or an earlier one.
    if (!this.parts.cache.synced) return;
    const secret = this.secret();
    if (secret === undefined) return this.queue.acknowledge(lines);
    let offset = 0;
    for (const batch of Map.groupBy(lines, ({ bytes }) => Math.floor((offset += bytes) / BATCH_BYTES)).values()) {
      const status = await post(secret, batch, AbortSignal.any([this.closed.signal, AbortSignal.timeout(TIMEOUT_MS)]));
      if (FINAL_STATUSES.includes(status)) for (const line of batch) this.drop(line);
      if (status < 300 || FINAL_STATUSES.includes(status)) this.queue.acknowledge(batch);
      if (status >= 300) throw new Error(`the receiver responded with status ${status}`);
    }
  }

  private drop({ time }: Line): void {
    this.lostAt = Math.max(this.lostAt, time);
    this.parts.onDropped();
  }
}

/** Returns the status of the response. Errors do not quote the Secret's values. */
async function post({ data = {} }: Secret, lines: readonly Line[], signal: AbortSignal): Promise<number> {
  const unknown = Object.keys(data).find((name) => !KEYS.includes(name));
  if (unknown !== undefined) throw new Error(`unknown key "${unknown}"; the keys are ${KEYS.join(", ")}`);
  const [url = "", token, ca, cert, key] = KEYS.map((name) => atob(data[name] ?? "").trim() || undefined);
  if (URL.parse(url)?.protocol !== "https:") throw new Error('the key "url" must begin with https://');
  const headers = { "content-type": "application/json", ...(token && { authorization: `Bearer ${token}` }) };
  const sent = request(url, { method: "POST", headers, ca, cert, key, signal, agent: false });
  // `once` reports an error before the response. Later ones do not matter.
  sent.on("error", () => undefined);
  const items = lines.map(({ text }) => text).join(",");
  sent.end(`{"kind":"EventList","apiVersion":"audit.k8s.io/v1","metadata":{},"items":[${items}]}`);
  const [response] = (await once(sent, "response")) as [IncomingMessage];
  response.destroy();
  return response.statusCode!;
}
