/** Timeouts of a client. Tests use shorter ones. */
export interface ClientTiming {
  /** For TCP and TLS together. Two unreachable servers are skipped within 3 s. */
  readonly connectMs: number;
  /** For a request with all its retries. */
  readonly requestMs: number;
  /** Delay before all servers are tried again. */
  readonly retryMs: number;
  /** Time without data from a server with requests in flight or open watches, after which it is probed. */
  readonly silenceMs: number;
  /** Timeout of a probe. After two failed ones a server is considered dead, which takes about 3 s. */
  readonly probeMs: number;
  /** Interval between readiness probes to servers marked as down. */
  readonly recheckMs: number;
  /**
   * Time without data after which a watch is closed even if its server is alive. Bookmarks arrive at least once a
   * minute, as in Kubernetes, so the server has lost the watch.
   */
  readonly watchSilenceMs: number;
}

export const DEFAULT_TIMING: ClientTiming = {
  connectMs: 1200,
  requestMs: 10_000,
  retryMs: 250,
  silenceMs: 1000,
  probeMs: 1000,
  recheckMs: 1000,
  watchSilenceMs: 90_000,
};
