/** Visitors in an open loop: a slow site does not slow their arrival. */
import { get } from "node:http";
import { sleep } from "@trireme/base";

const PATIENCE_MS = { least: 5000, most: 15_000 };
/** Its multiples spread evenly over the range of patience, so that each run has the same visitors. */
const GOLDEN_RATIO = (Math.sqrt(5) - 1) / 2;

export interface Site {
  readonly address: string;
  readonly host: string;
}

/** Times are in seconds since the start of the load. */
export interface Visit {
  readonly arrivedAt: number;
  /** Undefined if the visitor has left or received an error. */
  readonly answeredAt: number | undefined;
}

/** Sends a request on a new connection. Resolves to whether the whole page has arrived in time. */
export function isServed({ address, host }: Site, patienceMs = PATIENCE_MS.least): Promise<boolean> {
  return new Promise((resolve) => {
    get({ host: address, headers: { host }, agent: false, signal: AbortSignal.timeout(patienceMs) })
      .on("error", () => resolve(false))
      .on("response", (response) => {
        response.resume().on("close", () => resolve(response.complete && response.statusCode === 200));
      });
  });
}

/** Sends `rates[i]` visitors in second `i`. Resolves once each has an answer or has left. */
export async function visit(site: Site, rates: readonly number[]): Promise<Visit[]> {
  const began = performance.now();
  const now = (): number => (performance.now() - began) / 1000;
  const times = rates.flatMap((rate, second) => Array.from({ length: rate }, (_, i) => second + i / rate));
  const visits: Promise<Visit>[] = [];
  for (const [index, arrivedAt] of times.entries()) {
    if (arrivedAt > now()) await sleep(1000 * (arrivedAt - now()));
    const { least, most } = PATIENCE_MS;
    const patienceMs = Math.round(least + (most - least) * ((index * GOLDEN_RATIO) % 1));
    visits.push(isServed(site, patienceMs).then((ok) => ({ arrivedAt, answeredAt: ok ? now() : undefined })));
  }
  return Promise.all(visits);
}
