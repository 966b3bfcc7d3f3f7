/** The durations of a verdict. The tables in docs/reference/releases.md are generated from this file. */

interface FailurePeriod {
  readonly ms: number;
  /** Completes the manual's sentence "A service fails if". */
  readonly failsIf: string;
}

interface Limit {
  readonly ms: number;
  /** The manual's sentence about this time. */
  readonly meaning: string;
}

export const GRACE = {
  none: { ms: 0, failsIf: "its image has the wrong architecture or lacks its user, or it is a Job that has failed" },
  /** Covers a container that a probe has stopped, which is about to restart. */
  ended: {
    ms: 2_000,
    failsIf: "it [ends](#services-that-end) with an error, or it ends although it has ports or a healthcheck",
  },
  noImage: { ms: 3_000, failsIf: "its image cannot be pulled" },
  /** About five starts. */
  fastFailure: { ms: 3_000, failsIf: "it ran before, has crashed at least twice, and no other service had to start" },
  siteError: { ms: 10_000, failsIf: "[its site](#the-check-of-a-site) responds worse than before" },
  /** With Docker's backoff, the next exit comes about 28 s after the first. */
  crashLoop: {
    ms: 20_000,
    failsIf: "it keeps crashing in any other case, and crashes once more when this time is over",
  },
  /** Longer than Kubernetes' backoff before the third start, so that a program can succeed once its database is up. */
  persistent: {
    ms: 25_000,
    failsIf: "its pod cannot be created, placed or started, or the pod of a manifest keeps crashing",
  },
  /** A proxy responds with 502 to 504 while the program behind it starts. In a move, all services start at once. */
  siteUnavailable: {
    ms: 60_000,
    failsIf: "its site responds with 502 to 504, or fails in a [move from Docker](volumes.md#move-a-running-project)",
  },
  updateStart: { ms: 60_000, failsIf: "it is not ready after an update, or its site does not respond" },
  /** A first start may include the initialization of a database. */
  firstStart: { ms: 120_000, failsIf: "it is not ready after its first start, or its site does not respond" },

  /** Most misconfigured programs exit within this time, and old pods are drained. */
  settle: { ms: 2_000, meaning: "A workload of a manifest must stay ready for this time." },
  /** Jobs lack `minReadySeconds`. This is its default for services. */
  jobSettle: { ms: 6_000, meaning: "A Job that no service waits for must complete, or keep running for this time." },
  /** The default of `minReadySeconds`. */
  shortRun: {
    ms: 6_000,
    meaning: "A service that was running fails if it now ends within this time, even with code 0.",
  },
  busy: {
    ms: 15_000,
    meaning: "The only writer of a volume counts as migrating for this time after each log line of its start.",
  },
  timeout: { ms: 300_000, meaning: "The whole release may take this time, unless `--timeout` sets another." },
  rollback: { ms: 120_000, meaning: "An automatic rollback may take this time, even if the timeout is shorter." },
  standbyCopy: {
    ms: 6 * 3_600_000,
    meaning: "Despite its timeout, a release waits up to this time while a standby copies its primary.",
  },
} as const satisfies Record<string, FailurePeriod | Limit>;

export const DEFAULT_TIMEOUT_MS: number = GRACE.timeout.ms;
