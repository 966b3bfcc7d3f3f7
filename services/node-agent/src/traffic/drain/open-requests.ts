/**
 * Delays the stop signal of a compose service while it has open requests, since many servers exit at once. The kernel's
 * counters of each connection show whether the client has sent last, so this covers every path and needs no protocol.
 */
import type { Pod } from "@trireme/api";
import { type Clock, pollUntil } from "@trireme/base";
import { isComposeService, isDatabaseImage, scopeLabelOf } from "@trireme/contracts";
import { runProgram } from "@trireme/system";

/** Docker's default grace period. New visitors wait meanwhile, and a WebSocket can look like an open request. */
export const MAX_REQUEST_WAIT_MS = 10_000;
const POLL_MS = 200;
const LIST_TIMEOUT_MS = 5000;

/**
 * Returns how long the signal may wait. The grace period itself still follows, since a server may need it to save its
 * data. The clients of a database keep their connections, and would send further queries until the signal.
 */
export function requestWaitMs(pod: Pod, graceSeconds: number): number {
  const isDatabase = scopeLabelOf(pod) !== undefined || pod.spec.containers.some(({ image }) => isDatabaseImage(image));
  if (!isComposeService(pod) || pod.spec.hostNetwork || isDatabase) return 0;
  return Math.min(graceSeconds * 1000, MAX_REQUEST_WAIT_MS);
}

/** Whether a line of `ss` is the connection of a client whose request was open `elapsedMs` ago, and still is. Pure. */
export function isOpenRequest(line: string, ports: readonly number[], elapsedMs: number): boolean {
  const [, local, port, peer] = /^\d+\s+\d+\s+(\S+):(\d+)\s+(\S+):\d+\s/.exec(line) ?? [];
  if (!ports.includes(Number(port)) || local === peer) return false;
  // `ss` omits a counter that is 0.
  const counter = (name: string): number => Number(new RegExp(`\\s${name}:(\\d+)`).exec(line)?.[1] ?? 0);
  // The client is still downloading a response.
  if (counter("notsent") > 0) return true;
  const sentMsAgo = counter("lastsnd");
  const receivedMsAgo = counter("lastrcv");
  const awaitsResponse = counter("data_segs_out") === 0 ? counter("data_segs_in") > 0 : receivedMsAgo < sentMsAgo;
  // A busy connection always has a next request, and a long poll may never end.
  return awaitsResponse && sentMsAgo >= elapsedMs && receivedMsAgo < elapsedMs + MAX_REQUEST_WAIT_MS;
}

export interface Listener {
  /** A process in the pod's network namespace. */
  readonly pid: number;
  readonly ports: readonly number[];
}

/** Resolves once the requests that are open now have their responses, or after `timeoutMs`. Rejects if `ss` fails. */
export async function awaitOpenRequests({ pid, ports }: Listener, timeoutMs: number, clock: Clock): Promise<void> {
  if (ports.length === 0) return;
  const command = ["nsenter", `--net=/proc/${pid}/ns/net`, "ss", "-HOtin", "state", "established"];
  const startedAt = clock.monotonic();
  const hasFinished = async (): Promise<boolean> => {
    const elapsedMs = clock.monotonic() - startedAt;
    let isOpen = false;
    const onLine = (line: string): void => {
      isOpen ||= isOpenRequest(line, ports, elapsedMs);
    };
    await runProgram(command, { onLine, timeout: LIST_TIMEOUT_MS });
    return !isOpen;
  };
  await pollUntil(hasFinished, { intervalMs: POLL_MS, timeoutMs, clock });
}
