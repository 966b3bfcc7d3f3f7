import { get as getHttp } from "node:http";
import { get as getHttps } from "node:https";
import { errorFrom, pollUntil } from "@trireme/base";
import { Outages, type Visit } from "./outages.ts";
import type { Timeline } from "./timeline.ts";

export interface RequestOptions {
  /** Default: `/`, or the path of the service's Ingress. */
  readonly path?: string;
  /** One of several published ports. Default: the first that serves HTTP. */
  readonly port?: number;
  /** A request is sent at each interval, whether or not the previous one has ended. Default: 100. */
  readonly intervalMs?: number;
  /** A request fails unless its whole response arrives within this time. Default: 2000. */
  readonly timeoutMs?: number;
  /** An outage ends only if all requests then succeed for this time. Default: 5000. */
  readonly recoveryMs?: number;
}

/** What visitors got. A request succeeds with a complete response whose status is below 400. */
export interface TrafficReport {
  /** At least 1. */
  readonly sent: number;
  readonly failed: number;
  /**
   * The longest outage between `sendRequests` and `stop`. Successes that a failure follows within `recoveryMs` belong
   * to the outage. Without any failure, it is the longest wait for a response. Infinity if no request has succeeded.
   */
  readonly longestOutageMs: number;
  /** Whether a request has failed within `recoveryMs` before `stop`. That outage was counted until `stop`. */
  readonly endedInOutage: boolean;
  /** The number of failures for each cause, such as "status 502", "timeout" or "ECONNRESET". */
  readonly errors: Readonly<Record<string, number>>;
}

/** Requests that are being sent. */
export interface Traffic extends AsyncDisposable {
  /**
   * Waits until all requests have succeeded for `recoveryMs`, even if the application lacks a replica or a standby.
   * Rejects with the last failure after `timeoutMs`, by default 60 s.
   */
  waitUntilServed(options?: { readonly timeoutMs?: number }): Promise<void>;
  /** Stops sending, and waits for the requests in flight. Rejects if the service has no published HTTP port. */
  stop(): Promise<TrafficReport>;
}

/** A URL on 127.0.0.1, and the host name of its Ingress. */
export interface Target {
  readonly url: string;
  readonly host?: string | undefined;
}

const POLL_MS = 50;

/** Sends requests to one target, each on a new connection. Times are milliseconds of `performance.now()`. */
export class Visitor implements Traffic {
  readonly #service: string;
  readonly #timeline: Pick<Timeline, "note" | "failure">;
  readonly #recoveryMs: number;
  readonly #outages: Outages;
  readonly #started: Promise<void>;
  readonly #errors: Record<string, number> = {};
  /** Resolves once all requests that were sent have been recorded, in that order. */
  #recorded = Promise.resolve();
  #timer: NodeJS.Timeout | undefined;
  #startError: string | undefined;
  #sent = 0;
  #stoppedAt = Infinity;

  constructor(
    service: string,
    target: Promise<Target>,
    { intervalMs = 100, timeoutMs = 2_000, recoveryMs = 5_000 }: RequestOptions,
    timeline: Pick<Timeline, "note" | "failure">,
  ) {
    this.#service = service;
    this.#timeline = timeline;
    this.#recoveryMs = recoveryMs;
    this.#outages = new Outages(performance.now(), recoveryMs);
    this.#started = target.then((resolved) => {
      this.#send(resolved, timeoutMs);
      this.#timer = setInterval(() => this.#send(resolved, timeoutMs), intervalMs).unref();
    });
    this.#started.catch((thrown: unknown) => (this.#startError = errorFrom(thrown).message));
  }

  get isStopped(): boolean {
    return this.#stoppedAt < Infinity;
  }

  /** Returns why the requests since `time` do not show a working site, or undefined if they do. */
  obstacleSince(time: number): string | undefined {
    if (this.#outages.isServedSince(time)) return undefined;
    const error = this.#startError ?? this.#outages.error;
    const problem = error === undefined ? `have not succeeded for ${this.#recoveryMs} ms yet` : `fail: ${error}`;
    return `requests to ${this.#service} ${problem}`;
  }

  async waitUntilServed({ timeoutMs = 60_000 } = {}): Promise<void> {
    const since = performance.now();
    await this.#started;
    if (this.isStopped) throw this.#timeline.failure(`the requests to ${this.#service} have been stopped`);
    if (await pollUntil(() => this.#outages.isServedSince(since), { intervalMs: POLL_MS, timeoutMs })) return;
    throw this.#timeline.failure(`after ${timeoutMs} ms, ${this.obstacleSince(since)}`);
  }

  async stop(): Promise<TrafficReport> {
    this.#stoppedAt = Math.min(this.#stoppedAt, performance.now());
    await this.#started;
    clearInterval(this.#timer);
    await this.#recorded;
    const failed = Object.values(this.#errors).reduce((sum, count) => sum + count, 0);
    return {
      sent: this.#sent,
      failed,
      longestOutageMs: failed === this.#sent ? Infinity : Math.ceil(this.#outages.longestUntil(this.#stoppedAt)),
      endedInOutage: this.#outages.error !== undefined,
      errors: this.#errors,
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  #send(target: Target, timeoutMs: number): void {
    this.#sent += 1;
    const sentAt = performance.now();
    const ended = visit(target, timeoutMs).then((error) => ({
      sentAt,
      endedAt: Math.min(performance.now(), this.#stoppedAt),
      error,
    }));
    this.#recorded = this.#recorded.then(async () => this.#record(await ended));
  }

  #record(ended: Visit): void {
    if (ended.error !== undefined) this.#errors[ended.error] = (this.#errors[ended.error] ?? 0) + 1;
    const before = this.#outages.error;
    this.#outages.add(ended);
    const { error } = this.#outages;
    if (error === before) return;
    const change = error === undefined ? `have succeeded for ${this.#recoveryMs} ms` : `fail: ${error}`;
    this.#timeline.note(`requests to ${this.#service} ${change}`);
  }
}

/** Returns the cause if a request fails. */
function visit({ url, host }: Target, timeoutMs: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    const signal = AbortSignal.timeout(timeoutMs);
    const fail = ({ code, message }: NodeJS.ErrnoException): void =>
      resolve(signal.aborted ? "timeout" : (code ?? message));
    // A test cluster has no certificate that this machine trusts.
    const options = { agent: false, signal, rejectUnauthorized: false, ...(host && { headers: { host } }) };
    (url.startsWith("https:") ? getHttps : getHttp)(url, options, (response) => {
      const { statusCode = 0 } = response;
      response.on("error", fail).on("end", () => resolve(statusCode < 400 ? undefined : `status ${statusCode}`));
      response.resume();
    }).on("error", fail);
  });
}
