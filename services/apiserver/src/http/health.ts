import { type Clock, errorFrom, untilNextPeriod } from "@trireme/base";
import type { Logger } from "@trireme/telemetry";
import { ANONYMOUS } from "../request/user.ts";
import type { ConsistentReads } from "../storage/consistent-reads.ts";
import type { WatchCache } from "../storage/watch-cache.ts";
import { sendBytes } from "./exchange.ts";
import { type Authorize, type Route, get } from "./routes.ts";

/** Interval between store probes. Each costs one round of Raft heartbeats. */
const PROBE_EVERY_MS = 1000;

/**
 * How long a successful probe remains valid. Must outlast a store leader election, which would otherwise make all
 * servers unready at once.
 */
const PROBE_VALID_MS = 3500;

/** Tracks readiness for `/readyz`. Load balancers poll it several times a second, so it uses cached probe results. */
export class Readiness {
  private readonly cache: WatchCache;
  private readonly reads: ConsistentReads;
  private readonly clock: Clock;
  private readonly log: Logger;
  private lastSuccess = Number.NEGATIVE_INFINITY;
  private isStopping = false;
  private cancel: (() => void) | undefined;
  private wasReady = false;

  constructor(cache: WatchCache, reads: ConsistentReads, clock: Clock, log: Logger) {
    this.cache = cache;
    this.reads = reads;
    this.clock = clock;
    this.log = log;
  }

  /** Returns the reasons why the server is not ready. */
  problems(): string[] {
    const out: string[] = [];
    if (this.isStopping) out.push("shutdown: the server is shutting down");
    if (!this.cache.synced) out.push("watch-cache: not caught up with the store");
    if (this.clock.monotonic() - this.lastSuccess > PROBE_VALID_MS)
      out.push("store: no response from a majority of the servers");
    return out;
  }

  start(): void {
    void this.probe();
  }

  /** Makes `/readyz` fail while in-flight requests drain. */
  beginShutdown(): void {
    this.isStopping = true;
  }

  stop(): void {
    this.isStopping = true;
    this.cancel?.();
  }

  private async probe(): Promise<void> {
    const started = this.clock.monotonic();
    try {
      await this.reads.revision();
      this.lastSuccess = started;
    } catch (thrown) {
      this.log.debug("store probe failed", { err: errorFrom(thrown) });
    }
    const problems = this.problems();
    if ((problems.length === 0) !== this.wasReady) {
      this.wasReady = problems.length === 0;
      this.log.info(this.wasReady ? "ready" : "not ready", { problems });
    }
    this.cancel = this.clock.after(untilNextPeriod(this.clock, PROBE_EVERY_MS), () => void this.probe());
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
