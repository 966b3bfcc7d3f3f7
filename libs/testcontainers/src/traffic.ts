import { get as getHttp } from "node:http";
import { get as getHttps } from "node:https";
import { errorFrom } from "@trireme/base";

export interface RequestOptions {
  /** Default: `/`, or the path of the service's Ingress. */
  readonly path?: string;
  /** One of several published ports. Default: the first that serves HTTP. */
  readonly port?: number;
  /** A request is sent at each interval, whether or not the previous one has ended. Default: 100. */
  readonly intervalMs?: number;
  /** A request fails unless its whole response arrives within this time. Default: 2000. */
  readonly timeoutMs?: number;
}

/** What visitors got. A request succeeds with a complete response whose status is below 400. */
export interface TrafficReport {
  /** At least 1. */
  readonly sent: number;
  readonly failed: number;
  /**
   * The longest time without a successful response, between `sendRequests` and `stop`. Without any failure it is about
   * the interval. Infinity if no request has succeeded.
   */
  readonly longestOutageMs: number;
  /** Whether the last request has failed. The outage then continues, and was counted until `stop`. */
  readonly endedInOutage: boolean;
  /** The number of failures for each cause, such as "status 502", "timeout" or "ECONNRESET". */
  readonly errors: Readonly<Record<string, number>>;
}

/** Requests that are being sent. */
export interface Traffic extends AsyncDisposable {
  /** Stops sending, and waits for the requests in flight. Rejects if the service has no published HTTP port. */
  stop(): Promise<TrafficReport>;
}

/** A URL on 127.0.0.1, and the host name of its Ingress. */
export interface Target {
  readonly url: string;
  readonly host?: string | undefined;
}

/** Sends requests to one target, each on a new connection. Times are milliseconds of `performance.now()`. */
export class Visitor implements Traffic {
  readonly #note: (text: string) => void;
  readonly #started: Promise<void>;
  readonly #inFlight = new Set<Promise<void>>();
  readonly #errors: Record<string, number> = {};
  #timer: NodeJS.Timeout | undefined;
  #sent = 0;
  #servedAt = performance.now();
  #stoppedAt = Infinity;
  #longestMs = 0;
  /** The last request that was sent, of those that have ended. */
  #latest: { readonly sentAt: number; readonly error: string | undefined } | undefined;

  constructor(target: Promise<Target>, options: RequestOptions, note: (text: string) => void) {
    const { intervalMs = 100, timeoutMs = 2_000 } = options;
    this.#note = note;
    this.#started = target.then((resolved) => {
      const send = (): void => {
        const request = this.#send(resolved, timeoutMs).finally(() => this.#inFlight.delete(request));
        this.#inFlight.add(request);
      };
      send();
      this.#timer = setInterval(send, intervalMs).unref();
    });
    this.#started.catch((thrown: unknown) => (this.#latest = { sentAt: Infinity, error: errorFrom(thrown).message }));
  }

  /** Returns why the requests since `time` do not show a working site, unless they do or have been stopped. */
  obstacleSince(time: number): string | undefined {
    if (this.#stoppedAt < Infinity) return undefined;
    return this.#latest && this.#latest.sentAt > time ? this.#latest.error : "no response yet";
  }

  async stop(): Promise<TrafficReport> {
    this.#stoppedAt = Math.min(this.#stoppedAt, performance.now());
    await this.#started;
    clearInterval(this.#timer);
    await Promise.all(this.#inFlight);
    const failed = Object.values(this.#errors).reduce((sum, count) => sum + count, 0);
    const longestMs = Math.ceil(Math.max(this.#longestMs, this.#stoppedAt - this.#servedAt));
    return {
      sent: this.#sent,
      failed,
      longestOutageMs: failed === this.#sent ? Infinity : longestMs,
      endedInOutage: this.#latest?.error !== undefined,
      errors: this.#errors,
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  async #send(target: Target, timeoutMs: number): Promise<void> {
    this.#sent += 1;
    const sentAt = performance.now();
    const error = await visit(target, timeoutMs);
    if (error === undefined) {
      const now = Math.min(performance.now(), this.#stoppedAt);
      this.#longestMs = Math.max(this.#longestMs, now - this.#servedAt);
      this.#servedAt = now;
    } else this.#errors[error] = (this.#errors[error] ?? 0) + 1;
    if (this.#latest && this.#latest.sentAt > sentAt) return;
    if (!this.#latest || this.#latest.error !== error) this.#note(error === undefined ? "succeed" : `fail: ${error}`);
    this.#latest = { sentAt, error };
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
