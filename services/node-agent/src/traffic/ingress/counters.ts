/**
 * Counts the requests for each Service in variables of the haproxy worker. The statistics of haproxy 2.6 do not suffice:
 * they count a rate limit as a 5xx, and have no sum of the response times.
 *
 * An addition is not atomic, so threads that respond for one Service in the same microsecond may count once.
 */
import { digestOf } from "./process.ts";

/** Sums over the requests for one Service. */
export interface Counts {
  readonly requests: number;
  readonly errors: number;
  /** The time until the responses began. */
  readonly micros: number;
}

/** The counters of one worker, by `<namespace>/<service>`. A reload or restart starts a worker, which counts from 0. */
export interface Reading {
  /** Identifies the worker. */
  readonly worker: number;
  readonly counts: ReadonlyMap<string, Counts>;
}

/** The variables of a Service. `respondedAt` is shared by one of 16 groups, so that a reading can skip idle ones. */
export type Variables = Readonly<Record<keyof Counts | "respondedAt", string>>;

const NOW = "date(0,us)";
export const WORKER = "proc.worker";

/** A line of the global section. */
export const WORKER_SETTING = `  set-var ${WORKER} ${NOW}`;

/** A healthy server responds so to an unknown method or version of HTTP, which any visitor can send. */
export const UNSUPPORTED: readonly number[] = [501, 505];

export function variablesOf(service: string): Variables {
  const id = digestOf(service).slice(0, 20);
  const respondedAt = `proc.responded_${id[0]}`;
  return { requests: `proc.requests_${id}`, errors: `proc.errors_${id}`, micros: `proc.micros_${id}`, respondedAt };
}

/**
 * Renders the rules of a backend. Only requests that pass its earlier rules count, so the proxy's redirects, denials
 * and rate limits do not. Neither do requests that get no response because the client has cancelled them.
 */
export function countingRules(service: string | undefined): string[] {
  if (service === undefined) return [];
  const { errors, micros, requests, respondedAt } = variablesOf(service);
  const isCounted = "if { var(txn.forwarded) -m found }";
  return [
    `  http-request set-var(txn.forwarded) ${NOW}`,
    ...[
      `set-var(txn.micros) ${NOW},sub(txn.forwarded) ${isCounted}`,
      `set-var(${requests}) int(0),set-var(${errors}),set-var(${micros}) ${isCounted} !{ var(${requests}) -m found }`,
      `set-var(${micros}) var(${micros}),add(txn.micros) ${isCounted}`,
      `set-var(${requests}) var(${requests}),add(1) ${isCounted}`,
      `set-var(${errors}) var(${errors}),add(1) ${isCounted} { status ge 500 } !{ status ${UNSUPPORTED.join(" ")} }`,
      `set-var(${respondedAt}) ${NOW} ${isCounted}`,
    ].map((rule) => `  http-after-response ${rule}`),
  ];
}

/** Parses the output of `get var` commands. Omits unset and malformed values. */
export function parseVariables(output: string): Map<string, number> {
  const matches = output.matchAll(/^(proc\.\w{1,40}): type=sint value=<(\d{1,18})>$/gm);
  return new Map([...matches].map(([, name, value]) => [name!, Number(value)]));
}
