/**
 * Counts the requests for each Service in variables of the haproxy worker. The statistics of haproxy 2.6 do not suffice:
 * they count a rate limit as a 5xx, and have no sum of the response times.
 *
 * An addition is not atomic, so threads that count for one Service in the same microsecond may count once. The open
 * requests therefore come from the statistics, and not from a difference of counters.
 */
import { digestOf } from "./process.ts";

/** Sums over the requests for one Service. */
export interface Counts {
  readonly arrivals: number;
  /** The requests that have a result. */
  readonly requests: number;
  readonly errors: number;
  /** The time until the results. */
  readonly micros: number;
}

/** The variables of one Service. Its `requests` are those with a response. */
export interface Counters extends Counts {
  /** The time until each of the latest responses began, in microseconds, newest first. */
  readonly waits: readonly number[];
}

/** The state of one worker, by `<namespace>/<service>`. A reload or restart starts a worker, which counts from 0. */
export interface Reading {
  /** The worker's start time, which identifies it. */
  readonly worker: number;
  readonly counters: ReadonlyMap<string, Counters>;
  readonly open: ReadonlyMap<string, number>;
  /** The wait, in microseconds, of each request that its visitor has abandoned since the previous reading. */
  readonly abandoned: ReadonlyMap<string, readonly number[]>;
}

/** The names of a Service's variables. `usedAt` is shared by one of 16 groups, so that a reading can skip idle ones. */
export type Variables = Readonly<Record<keyof Counters | "usedAt", string>>;

/** The values of variables, by name. An integer is a list of one. */
export type Values = ReadonlyMap<string, readonly number[]>;

export const NOW = "date(0,us)";
/** Workers of 0.5.0, which count no arrivals, lack this variable. */
export const WORKER = "proc.started";

/** A line of the global section. */
export const WORKER_SETTING = `  set-var ${WORKER} ${NOW}`;

/** A healthy server responds so to an unknown method or version of HTTP, which any visitor can send. */
export const UNSUPPORTED: readonly number[] = [501, 505];

/** Holds about 60 waits. A histogram would need a variable for each bucket, and haproxy searches variables linearly. */
export const WAITS_BYTES = 400;

export function variablesOf(service: string): Variables {
  const id = digestOf(service).slice(0, 20);
  return {
    arrivals: `proc.arrivals_${id}`,
    requests: `proc.requests_${id}`,
    errors: `proc.errors_${id}`,
    micros: `proc.micros_${id}`,
    waits: `proc.waits_${id}`,
    usedAt: `proc.used_${id[0]}`,
  };
}

/**
 * Renders the rules of a backend. Only requests that pass its earlier rules count, so the proxy's redirects, denials
 * and rate limits do not. No rule runs for most abandoned requests, so those are counted from the request log.
 */
export function countingRules(service: string | undefined): string[] {
  if (service === undefined) return [];
  const { arrivals, errors, micros, requests, usedAt, waits } = variablesOf(service);
  const isForwarded = "{ var(txn.forwarded) -m found }";
  const isCounted = "if { var(txn.micros) -m found }";
  const zero = `int(0),set-var(${requests}),set-var(${errors}),set-var(${micros})`;
  return [
    ...[
      `set-var(txn.forwarded) ${NOW}`,
      `set-var(${arrivals}) ${zero} unless { var(${arrivals}) -m found }`,
      `set-var(${arrivals}) var(${arrivals}),add(1)`,
      `set-var(${usedAt}) ${NOW}`,
    ].map((rule) => `  http-request ${rule}`),
    // The proxy itself responds with 400 to a visitor who has closed the connection. That skips this rule.
    "  http-response set-var(txn.from_pod) bool(1) if { status 400 }",
    ...[
      `set-var(txn.micros) ${NOW},sub(txn.forwarded) if ${isForwarded} !{ status 400 } || { var(txn.from_pod) -m found }`,
      `set-var(${waits}) var(txn.micros),concat(_,${waits}),bytes(0,${WAITS_BYTES}) ${isCounted}`,
      `set-var(${micros}) var(${micros}),add(txn.micros) ${isCounted}`,
      `set-var(${requests}) var(${requests}),add(1) ${isCounted}`,
      `set-var(${errors}) var(${errors}),add(1) ${isCounted} { status ge 500 } !{ status ${UNSUPPORTED.join(" ")} }`,
      `set-var(${usedAt}) ${NOW} ${isCounted}`,
    ].map((rule) => `  http-after-response ${rule}`),
  ];
}

/** Parses the output of `get var` commands. Omits unset and malformed values, and the truncated end of a list. */
export function parseVariables(output: string): Values {
  const integers = output.matchAll(/^(proc\.\w{1,40}): type=sint value=<(\d{1,18})>$/gm);
  const lists = output.matchAll(/^(proc\.\w{1,40}): type=\w+ value=<((?:\d{1,18}_)*\d{1,18})_\d*>$/gm);
  return new Map([...integers, ...lists].map(([, name, value]) => [name!, value!.split("_").map(Number)]));
}

export function countersOf(names: Variables, values: Values): Counters {
  const of = (field: keyof Counts): number => values.get(names[field])?.[0] ?? 0;
  const waits = values.get(names.waits) ?? [];
  return { arrivals: of("arrivals"), requests: of("requests"), errors: of("errors"), micros: of("micros"), waits };
}

/** Parses the output of `show stat`. Returns the number of queued and running requests of each backend that has any. */
export function parseOpenRequests(output: string): Map<string, number> {
  const rows = output.matchAll(/^([^,\n]+),BACKEND,\d*,\d*,([1-9]\d{0,8}),/gm);
  return new Map([...rows].map(([, backend, sessions]) => [backend!, Number(sessions)]));
}
