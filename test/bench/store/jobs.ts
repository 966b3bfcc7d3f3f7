// Job and result types for the benchmark's client processes. Times are in milliseconds.

/** Client implementation: grpc-js, which most Node.js programs use, or raw HTTP/2 for minimal overhead. */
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

/** Many watchers on one key, each with its own stream, while the key is written at a fixed rate. */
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
  /** CPU cores used by the client process. A value near 1 means that the client is the bottleneck. */
  readonly clientCpu: number;
}

export const VALUE = Buffer.alloc(256, "trireme");

export function keyOf(n: number): Buffer {
  return Buffer.from(`/registry/bench/${String(n).padStart(8, "0")}`);
}

export function quantile(sorted: readonly number[], share: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(share * sorted.length))] ?? Number.NaN;
}
