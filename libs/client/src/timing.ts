/** Client timeouts. Configurable so that tests can shorten them. */
export interface ClientTiming {
  /** Total timeout for the TCP and TLS handshakes. Short enough to skip two unreachable servers within 3 s. */
  readonly connectMs: number;
  /** Timeout for a request, including all retries. */
  readonly requestMs: number;
  /** Delay before all servers are tried again. */
  readonly retryMs: number;
  /** A server with in-flight requests or open watches is probed after sending no data for this long. */
  readonly silenceMs: number;
  /** Probe timeout. A server is considered dead after two failed probes, which takes about 3 s. */
  readonly probeMs: number;
  /** Interval between readiness probes to servers marked as down. */
  readonly recheckMs: number;
  /**
   * Idle timeout for watches, applied even if the server is alive. Bookmarks arrive at least once a minute, as in
   * Kubernetes, so a longer silence means that the server has dropped the watch.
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
