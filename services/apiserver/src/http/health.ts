import { type Clock, RunningClock, errorFrom, untilNextPeriod } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import { ANONYMOUS } from "../request/user.ts";
import type { ConsistentReads } from "../storage/consistent-reads.ts";
import type { WatchCache } from "../storage/watch-cache.ts";
import { sendBytes } from "./exchange.ts";
import { type Authorize, type Route, get } from "./routes.ts";

/** Intervals between store probes, with and without readiness checks. Each probe costs a ReadIndex request. */
const PROBE_EVERY_MS = 1000;
const IDLE_PROBE_EVERY_MS = 4000;

/**
 * How long the server stays ready while probes do not succeed. Must outlast a store leader election, which would
 * otherwise make all servers unready at once.
 */
const GRACE_MS = 2500;

/** Tracks readiness for `/readyz`. Load balancers poll it several times a second, so it uses cached probe results. */
export class Readiness {
  private readonly cache: WatchCache;
  private readonly reads: ConsistentReads;
  private readonly clock: Clock;
  private readonly running: RunningClock;
  private readonly log: Logger;
  private probedAt = Number.NEGATIVE_INFINITY;
  private readyUntil = Number.NEGATIVE_INFINITY;
  private isStopping = false;
  /** Cancels the next probe. Undefined while one is in flight. */
  private cancel: (() => void) | undefined;
  private wasReady = false;

  constructor(cache: WatchCache, reads: ConsistentReads, clock: Clock, log: Logger) {
    this.cache = cache;
    this.reads = reads;
    this.clock = clock;
    this.running = new RunningClock(clock);
    this.log = log;
  }

  /** Returns the reasons why the server is not ready. Starts a probe for later calls if one is due. */
  problems(): string[] {
    if (this.cancel !== undefined && this.running.monotonic() - this.probedAt >= PROBE_EVERY_MS) void this.probe();
    return this.currentProblems();
  }

  start(): void {
    this.running.start();
    void this.probe();
  }

  /** Makes `/readyz` fail while in-flight requests drain. */
  beginShutdown(): void {
    this.isStopping = true;
  }

  stop(): void {
    this.isStopping = true;
    this.running.stop();
    this.cancelProbe();
  }

  private currentProblems(): string[] {
    const out: string[] = [];
    if (this.isStopping) out.push("shutdown: the server is shutting down");
    if (!this.cache.synced) out.push("watch-cache: not caught up with the store");
    if (this.running.monotonic() > this.readyUntil) out.push("store: no response from a majority of the servers");
    return out;
  }

  private async probe(): Promise<void> {
    this.cancelProbe();
    this.probedAt = this.running.monotonic();
    this.readyUntil = Math.min(this.readyUntil, this.probedAt + GRACE_MS);
    let everyMs = PROBE_EVERY_MS;
    try {
      await this.reads.revision();
      this.readyUntil = this.probedAt + IDLE_PROBE_EVERY_MS + GRACE_MS;
      if (this.cache.synced) everyMs = IDLE_PROBE_EVERY_MS;
    } catch (thrown) {
      this.log.debug("store probe failed", { err: errorFrom(thrown) });
    }
    const problems = this.currentProblems();
    if ((problems.length === 0) !== this.wasReady) {
      this.wasReady = problems.length === 0;
      this.log.info(this.wasReady ? "ready" : "not ready", { problems });
    }
    if (!this.isStopping) this.cancel = this.clock.after(untilNextPeriod(this.clock, everyMs), () => void this.probe());
  }

  private cancelProbe(): void {
    this.cancel?.();
    this.cancel = undefined;
  }
}

/** The names of each check in URLs, including those of Kubernetes. `ping` never fails. */
const CHECKS = {
  ping: ["ping"],
  shutdown: ["shutdown"],
  store: ["store", "etcd", "etcd-readiness"],
  "watch-cache": ["watch-cache", "informer-sync"],
};

/** Routes of `/livez`, `/readyz` and `/healthz`, which are public, and of the individual checks below them. */
export function healthRoutes(authorize: Authorize, readiness: Pick<Readiness, "problems">): Route[] {
  const route = (path: string, problemsOf: () => string[], access: Route["authorize"] = "public"): Route =>
    get(path, access, ({ caller, response }) => {
      const problems = problemsOf();
      // Unauthenticated clients do not see the reasons.
      const shown = caller.user === ANONYMOUS ? ["not ready"] : problems;
      const text = problems.length === 0 ? "ok" : `${shown.map((one) => `[-]${one}`).join("\n")}\n`;
      sendBytes(response, problems.length === 0 ? 200 : 500, text, "text/plain; charset=utf-8");
    });
  const checks = Object.entries(CHECKS).flatMap(([check, names]) => {
    const problemsOf = (): string[] => readiness.problems().filter((one) => one.startsWith(`${check}:`));
    const paths = names.flatMap((name) => [`/livez/${name}`, `/readyz/${name}`, `/healthz/${name}`]);
    return paths.map((path) => route(path, problemsOf, authorize));
  });
  return [
    ...checks,
    route("/livez", () => []),
    route("/readyz", () => readiness.problems()),
    route("/healthz", () => readiness.problems()),
  ];
}
