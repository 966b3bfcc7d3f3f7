import { assert } from "@trireme/base";

/**
 * CPU time limit per request. On maximum-size inputs, linear algorithms take under a second and quadratic ones take
 * minutes.
 */
const LIMIT_MS = 10_000;

/** Runs synchronous work on an input of maximum size and fails if its CPU time exceeds the limit. */
export function inLinearTime<T>(run: () => T): T {
  const start = process.threadCpuUsage();
  try {
    return run();
  } finally {
    const { user, system } = process.threadCpuUsage(start);
    const ms = (user + system) / 1000;
    assert(ms < LIMIT_MS, `took ${Math.round(ms)} ms of processor time, the limit is ${LIMIT_MS} ms`);
  }
}
