import type { ClientRequest, IncomingHttpHeaders, IncomingMessage } from "node:http";
import { Agent, type RequestOptions, request } from "node:https";
import type { ConnectionOptions } from "node:tls";
import { TriremeError, errorFrom, readAtMost, repeat, systemClock } from "@trireme/base";
import { REPOSITORIES_PATH } from "@trireme/contracts";
import { probePort, rejectUpgrade } from "@trireme/system";

const AGENT_PORT = 10_250;
/** After this time without data, the holder's machine is probed. It has as long again to respond. */
const QUIET_MS = 5000;
/** The time without data after which a request fails although the machine responds. */
const STALL_MS = 120_000;
/** A request without data has failed by this time. */
export const MAX_SILENCE_MS = STALL_MS + 4 * QUIET_MS;
/** Any node can claim to hold a repository, and keep restic busy for hours with the parameters of a key. */
export const LISTING_MS = 300_000;
export const MAX_RESPONSE_BYTES = 16 * 1024 * 1024;
const CONNECTION_ERRORS = new Set(["ECONNREFUSED", "ECONNRESET", "EHOSTUNREACH", "ENETUNREACH", "EPIPE", "ETIMEDOUT"]);

export type Target = Pick<ConnectionOptions, "host" | "port" | "ca" | "cert" | "key" | "checkServerIdentity"> &
  Pick<RequestOptions, "auth">;

/** Sends HTTPS requests to a holder of repositories, and fails them once the holder is silent. */
export class HolderEndpoint {
  private readonly target: Target;
  private readonly quietMs: number;

  constructor(target: Target, quietMs = QUIET_MS) {
    this.target = { port: AGENT_PORT, ...target };
    this.quietMs = quietMs;
  }

  /** Returns a pool of connections for `send`. The caller destroys it. */
  createAgent(): Agent {
    // Node skips the identity check when it resumes a TLS session.
    return new Agent({ keepAlive: true, maxCachedSessions: 0, checkServerIdentity: this.target.checkServerIdentity });
  }

  /** Sends a request without a body, and reads the whole response. After an abort, throws its reason. */
  async exchange(
    path: string,
    { signal, ...request }: Pick<RequestOptions, "headers" | "method" | "signal">,
  ): Promise<{ status: number; headers: IncomingHttpHeaders; body: Buffer }> {
    const limit = AbortSignal.any([AbortSignal.timeout(LISTING_MS), ...(signal ? [signal] : [])]);
    const outgoing = this.send(path, { ...request, agent: false, signal: limit });
    return new Promise((resolve, reject) => {
      const fail = (error: unknown): void => reject(signal?.aborted ? signal.reason : classified(error));
      outgoing.on("error", fail).once("response", (response: IncomingMessage) => {
        const { headers, statusCode } = response;
        readAtMost(response, MAX_RESPONSE_BYTES).then((body) => resolve({ status: statusCode!, headers, body }), fail);
      });
      outgoing.end();
    });
  }

  /** Starts a request. `path` is relative to the folder of the repositories. */
  send(path: string, options: RequestOptions): ClientRequest {
    const outgoing = request({ ...this.target, ...options, path: REPOSITORIES_PATH + path });
    // A machine that has rebooted between two probes responds to a keepalive with a reset.
    outgoing.setSocketKeepAlive(true, QUIET_MS);
    rejectUpgrade(outgoing);
    this.watch(outgoing);
    return outgoing;
  }

  /**
   * Fails a request once the holder's machine is silent, or after a long time without data. A busy holder is awaited.
   */
  private watch(outgoing: ClientRequest): void {
    const { host = "", port = AGENT_PORT } = this.target;
    const bytes = (): number => (outgoing.socket?.bytesRead ?? 0) + (outgoing.socket?.bytesWritten ?? 0);
    const fail = (message: string): void =>
      void outgoing.destroy(new TriremeError("Timeout", message, { reason: "HolderUnavailable" }));
    let before = 0;
    let quiet = 0;
    const check = async (): Promise<void> => {
      quiet = bytes() === before ? quiet + 1 : 0;
      before = bytes();
      if (quiet >= STALL_MS / QUIET_MS) return fail(`it has not responded for ${STALL_MS / 1000} s`);
      const isSilent = quiet > 0 && (await probePort(host, port, QUIET_MS)) === "silent";
      if (isSilent && bytes() === before) fail("its machine does not respond");
    };
    const closed = new AbortController();
    outgoing.once("close", () => closed.abort());
    repeat(systemClock, closed.signal, () => this.quietMs, check);
  }
}

/** Gives a network error, such as that of a restarting agent, the reason HolderUnavailable. */
export function classified(cause: unknown): TriremeError {
  const { code = "", message } = cause as NodeJS.ErrnoException;
  if (!CONNECTION_ERRORS.has(code)) return errorFrom(cause);
  return new TriremeError("ServiceUnavailable", `it is unreachable: ${message}`, {
    cause,
    reason: "HolderUnavailable",
  });
}
