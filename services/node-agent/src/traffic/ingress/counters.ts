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
  /** The time of the worker's last response. The counters do not change without it. */
  readonly respondedAt: number;
  readonly counts: ReadonlyMap<string, Counts>;
}

const NOW = "date(0,us)";
const [WORKER, RESPONDED_AT] = ["proc.worker", "proc.responded"];
const FIELDS = ["requests", "errors", "micros"] as const;

/** A line of the global section. */
export const WORKER_SETTING = `  set-var ${WORKER} ${NOW}`;

const variablesOf = (service: string): string[] => {
  const id = digestOf(service).slice(0, 20);
  return FIELDS.map((field) => `proc.${field}_${id}`);
};

/**
 * Renders the rules of a backend. Only requests that pass its earlier rules count, so the proxy's redirects, denials
 * and rate limits do not. Neither do requests that get no response because the client has cancelled them.
 */
export function countingRules(service: string | undefined): string[] {
  if (service === undefined) return [];
  const [requests, errors, micros] = variablesOf(service);
  const isCounted = "if { var(txn.forwarded) -m found }";
  return [
    `  http-request set-var(txn.forwarded) ${NOW}`,
    ...[
      `set-var(txn.micros) ${NOW},sub(txn.forwarded) ${isCounted}`,
      `set-var(${micros}) var(${micros},0),add(txn.micros) ${isCounted}`,
      `set-var(${requests}) var(${requests},0),add(1) ${isCounted}`,
      `set-var(${errors}) var(${errors},0),add(1) ${isCounted} { status ge 500 }`,
      `set-var(${RESPONDED_AT}) ${NOW} ${isCounted}`,
    ].map((rule) => `  http-after-response ${rule}`),
  ];
}

/** Returns the commands whose output {@link parseReading} reads. */
export function readCommands(services: readonly string[]): string[] {
  return [WORKER, RESPONDED_AT, ...services.flatMap(variablesOf)].map((name) => `get var ${name}`);
}

/** Returns undefined if the worker has a configuration without counters. An unset or malformed counter is 0. */
export function parseReading(output: string, services: readonly string[]): Reading | undefined {
  const matches = output.matchAll(/^(proc\.\w{1,40}): type=sint value=<(\d{1,18})>$/gm);
  const values = new Map([...matches].map(([, name, value]) => [name, Number(value)]));
  const worker = values.get(WORKER);
  if (worker === undefined) return undefined;
  const counts = services.map((service): [string, Counts] => {
    const [requests = 0, errors = 0, micros = 0] = variablesOf(service).map((name) => values.get(name));
    return [service, { requests, errors, micros }];
  });
  return { worker, respondedAt: values.get(RESPONDED_AT) ?? 0, counts: new Map(counts) };
}
