// Jobs for the client processes of the benchmark, and their results. Times are milliseconds.

/** The client: grpc-js, as most Node.js programs use, or plain HTTP/2 with the least work per request. */
export type ClientLibrary = "grpc-js" | "http2";
export type Operation = "put" | "get" | "get-serializable";

/** The endpoint and a client certificate. */
export interface Target {
  readonly endpoint: string;
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** Clients that send the next request as soon as they receive a response. */
export interface ClosedLoopJob {
  readonly kind: "closed-loop";
  readonly target: Target;
  readonly library: ClientLibrary;
  readonly operation: Operation;
  readonly clients: number;
  readonly seconds: number;
}

/** Watches of one key, each on its own stream, while the key is written at a fixed rate. */
export interface WatchersJob {
  readonly kind: "watchers";
  readonly target: Target;
  readonly watchers: number;
  readonly puts: number;
  readonly everyMs: number;
}

export type Job = ClosedLoopJob | WatchersJob;

export interface Sample {
  readonly perSecond: number;
  readonly p50: number;
  readonly p99: number;
  /** Total number of requests or events, including the warm-up. */
  readonly all: number;
  /** CPUs used by the client process. At 1 the client is the bottleneck. */
  readonly clientCpu: number;
}

export const VALUE = Buffer.alloc(256, "trireme");

export function keyOf(n: number): Buffer {
  return Buffer.from(`/registry/bench/${String(n).padStart(8, "0")}`);
}

export function quantile(sorted: readonly number[], share: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(share * sorted.length))] ?? Number.NaN;
}

export function median(values: readonly number[]): number {
  return quantile(
    values.toSorted((a, b) => a - b),
    0.5,
  );
}
