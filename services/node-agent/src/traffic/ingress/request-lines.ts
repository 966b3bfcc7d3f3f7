/** Haproxy writes failed and slow requests to a ring buffer. This file renders its rules and parses its lines. Pure. */
import { MAX_FAILING_PATH } from "@trireme/bus";
import { NOW, UNSUPPORTED } from "./counters.ts";

export const RING = "requests";
/** Holds about 2,500 requests. All namespaces share it. */
export const RING_BYTES = 256 * 1024;
/** The variable that changes just before each line is written. */
export const LOGGED_AT = "proc.logged";
/** A request is slow if its response begins after this time. A visitor who leaves earlier has met no failure. */
const SLOW_MICROS = 2_000_000;
const MAX_PATH_BYTES = 200;

export const RING_SECTION = [`ring ${RING}`, "  format raw", "  maxlen 1024", `  size ${RING_BYTES}`];

/** The path has no query. It is encoded, so that no client can forge a line. */
const PATH = `%[var(txn.original),bytes(0,${MAX_PATH_BYTES}),base64]`;
const TIMES = `%[var(txn.micros)] %[${NOW},sub(txn.forwarded)]`;
const LINE = /^(\d{16}) (\S+) (-?\d{1,3}) (\S\S) (-|\d{1,15}) (\d{1,16}) ([-1]) (\S{1,20}) ([\w+/=]{1,300})$/gm;

/** Lines of the frontend. Requests have the level `info` by default, which the ring omits. */
export const LOG_SETTINGS = [
  `  log ring@${RING} format raw daemon notice`,
  `  log-format "%[${NOW},set-var(${LOGGED_AT})] %b %ST %ts ${TIMES} %[var(txn.uploads)] %[capture.req.method] ${PATH}"`,
];

/** Follow the counting rules of a backend. The proxy's own responses skip `http-response`, so they are logged. */
export const LOG_RULES = [
  "  http-request set-log-level notice",
  // While a body is incomplete, the pod may be waiting for the visitor.
  "  http-request set-var(txn.received) req.body_len",
  "  http-request set-var(txn.uploads) int(1) if { req.body_size,sub(txn.received) gt 0 } || { req.hdr(transfer-encoding) -m found }",
  `  http-response set-log-level silent if { status lt 500 } { ${NOW},sub(txn.forwarded) lt ${SLOW_MICROS} }`,
];

/** By haproxy's termination state. */
const CAUSES = new Map([
  ["SC", "no pod accepted the connection"],
  ["sC", "the connection to the pod timed out"],
  ["SH", "the pod closed the connection"],
  ["sH", "the pod did not respond in time"],
  ["PH", "the response of the pod is invalid"],
  ["CQ", "the client closed the connection before a pod was free"],
  ["CC", "the client closed the connection"],
  ["CH", "the client closed the connection"],
  ["CD", "the client closed the connection"],
]);

export interface LoggedRequest {
  /** When it ended, in microseconds since the epoch. */
  readonly micros: number;
  readonly backend: string;
  readonly path: string;
  readonly hasFailed: boolean;
  /** Whether it has failed because its visitor left before the response. */
  readonly isAbandoned: boolean;
  /** The time until the response began, or until the end of a request without one. */
  readonly waitMicros: number;
  /** Its line in the log of the project. */
  readonly text: string;
}

/**
 * Returns the lines of a ring that follow `lastLine`, and the line that is now the last. All lines are new once that one
 * has been overwritten. Times would not do as a position: each thread of haproxy has a cached clock of its own.
 */
export function unreadLines(ring: string, lastLine: string): { unread: string; lastLine: string } {
  const start = lastLine === "" ? -1 : ring.lastIndexOf(`${lastLine}\n`);
  const unread = (start < 0 ? ring : ring.slice(start + lastLine.length)).trimEnd();
  return { unread, lastLine: unread.slice(unread.lastIndexOf("\n") + 1) || lastLine };
}

/** Returns the failed and slow requests that ended after a time. Skips malformed lines. */
export function parseRequests(lines: string, afterMicros: number): LoggedRequest[] {
  const requests: LoggedRequest[] = [];
  for (const [, time, backend, status, state, responded, ended, uploads, method, encoded] of lines.matchAll(LINE)) {
    const micros = Number(time);
    const hasResponse = responded !== "-";
    const waitMicros = Number(hasResponse ? responded : ended);
    const isSlow = waitMicros >= SLOW_MICROS;
    const isAbandoned = !hasResponse && isSlow && uploads === "-";
    const hasFailed = hasResponse ? Number(status) >= 500 && !UNSUPPORTED.includes(Number(status)) : isAbandoned;
    if (micros <= afterMicros || (!hasFailed && !isSlow)) continue;
    const path = withoutTokens(printable(Buffer.from(encoded!, "base64").toString("latin1")));
    const cause = CAUSES.has(state!) ? ` (${CAUSES.get(state!)})` : "";
    const result = `${hasResponse ? status : "-"} ${Math.round(waitMicros / 1000)}ms${cause}`;
    const text = `${hasFailed ? "failed" : "slow"} request: ${printable(method!)} ${path} ${result}`;
    requests.push({ micros, backend: backend!, path, hasFailed, isAbandoned, waitMicros, text });
  }
  return requests;
}

const printable = (text: string): string => text.replaceAll(/[^!-~]/g, "_");

/** Masks long segments with a digit, and drops the parameters in which Java's servers put session IDs. */
function withoutTokens(path: string): string {
  return path.split(";", 1)[0]!.replaceAll(/[^/]{20,}/g, (segment) => (/\d/.test(segment) ? "*" : segment));
}

/** Replaces each segment that is no short word by `*`, since it may be an ID or a token. */
export function patternOf(path: string): string {
  const segments = path.split("/").filter((one) => one !== "");
  const words = segments.map((one) => (/^[A-Za-z][a-z_.-]{0,19}\d?$/.test(one) ? one : "*"));
  return `/${words.join("/")}`.slice(0, MAX_FAILING_PATH);
}
