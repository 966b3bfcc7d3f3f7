/**
 * `node load-generator.ts URL RATES`: sends requests at these {@link Rates} (JSON) until its standard input ends. For
 * each input line, and once more on exit, it prints a {@link GeneratorReport} of all requests so far. It is a separate
 * process, so that it can run in a pod's network and the test does not delay its requests.
 */
import { createInterface } from "node:readline";
import { type LoadReport, fetchText, keptConnections, openLoop } from "./http.ts";

/** Request rates (per second) and limits for one load generator. */
export interface Rates {
  /** Rate of requests that each open a new connection. */
  readonly fresh: number;
  /** Rate of requests on keep-alive connections. */
  readonly kept: number;
  /** Overrides the timeout for a complete response, in milliseconds. */
  readonly timeoutMs?: number;
  /** Maximum number of in-flight requests of each kind. Lowers the effective rate on a busy machine. */
  readonly maxOpen?: number;
}

/** The output of a generator. */
export interface GeneratorReport {
  readonly fresh: LoadReport;
  readonly kept: LoadReport;
}

/**
 * Size of the keep-alive pool: large enough to reach all pods and avoid queueing, small enough that each connection is
 * used every second or two and never hits the server's idle timeout.
 */
const CONNECTIONS = 50;

const [url = "", rates = ""] = process.argv.slice(2);
const { fresh, kept, timeoutMs, maxOpen } = JSON.parse(rates) as Rates;
const connections = keptConnections(CONNECTIONS, timeoutMs, url.startsWith("https:"));
const loads = [
  openLoop(fresh, () => fetchText(url, timeoutMs), maxOpen),
  openLoop(kept, () => connections.send(url), maxOpen),
];
const report = (): void => console.log(JSON.stringify({ fresh: loads[0]!.soFar, kept: loads[1]!.soFar }));
createInterface({ input: process.stdin })
  .on("line", report)
  .once("close", () => {
    void Promise.all(loads.map((load) => load.stop())).then(() => {
      report();
      connections.close();
    });
  });
