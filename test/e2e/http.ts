import { Agent, type OutgoingHttpHeaders, request } from "node:http";
import { Agent as SecureAgent, request as secureRequest } from "node:https";

/** Timeout for receiving the complete response. */
const TIMEOUT_MS = 15_000;
/** Maximum idle time for a reused connection. Avoids racing with the test app, which closes it after 5 s. */
const MAX_IDLE_MS = 3_000;

/**
 * Sends one GET without a retry. Rejects unless the complete response is a 200 within `timeoutMs`, including the wait
 * for a connection. Certificates are not verified.
 */
function get(url: string, agent: Agent | false, timeoutMs: number, given: OutgoingHttpHeaders = {}): Promise<string> {
  return new Promise((resolve, reject) => {
    const headers = agent === false ? { ...given, connection: "close" } : given;
    const isSecure = url.startsWith("https:");
    const options = { agent, headers, rejectUnauthorized: false };
    const req = (isSecure ? secureRequest : request)(url, options, (res) => {
      let body = "";
      res.setEncoding("utf8").on("data", (text: string) => (body += text));
      res.on("error", reject);
      res.on("end", () => (res.statusCode === 200 ? resolve(body) : reject(new Error(`HTTP ${res.statusCode}`))));
    });
    const timer = setTimeout(() => req.destroy(new Error(`no response in ${timeoutMs} ms from ${url}`)), timeoutMs);
    req.on("error", (error) => reject(req.reusedSocket ? new Error(`kept connection: ${error.message}`) : error));
    req.on("close", () => clearTimeout(timer));
    req.end();
  });
}

/** Sends one GET on a new connection without a retry. Rejects after `timeoutMs` or if the status is not 200. */
export function fetchText(url: string, timeoutMs = TIMEOUT_MS, headers: OutgoingHttpHeaders = {}): Promise<string> {
  return get(url, false, timeoutMs, headers);
}

/**
 * Sends GETs round-robin over a pool of keep-alive connections. A connection is reused until a response has
 * `Connection: close`, or it was idle for {@link MAX_IDLE_MS}. HTTP allows a client to repeat a GET when a reused
 * connection closes (RFC 9112, 9.3.1); this client counts it as failed instead.
 */
export function keptConnections(
  connections: number,
  timeoutMs = TIMEOUT_MS,
  isSecure = false,
): { send(url: string): Promise<string>; close(): void } {
  const agents = Array.from(
    { length: connections },
    () => new (isSecure ? SecureAgent : Agent)({ keepAlive: true, maxSockets: 1 }),
  );
  const usedAt = new Map<Agent, number>();
  let turn = 0;
  return {
    send(url) {
      const agent = agents[turn++ % connections]!;
      if (performance.now() - (usedAt.get(agent) ?? 0) > MAX_IDLE_MS) {
        for (const socket of Object.values(agent.freeSockets).flat()) socket?.destroy();
      }
      usedAt.set(agent, performance.now());
      return get(url, agent, timeoutMs);
    },
    close: () => agents.forEach((agent) => agent.destroy()),
  };
}

/** Results of a constant-rate load test. */
export interface LoadReport {
  sent: number;
  ok: number;
  failed: number;
  /** The most recent errors, with timestamps. */
  readonly errors: string[];
  /** Send times of the failed requests, ms since the epoch. A late error may belong to an earlier fault. */
  readonly failedSentAt: number[];
  /** The longest response time in ms. */
  slowestMs: number;
}

/** Maximum number of entries in `failedSentAt`. Further failures are only counted. */
const MAX_FAILED_TIMES = 10_000;
/** Maximum number of in-flight requests, so that a burst after a stall fits in the test app's listen backlog. */
const MAX_OPEN = 50;

/**
 * Sends requests at a constant rate, without retries, until stopped. Slow responses do not lower the rate, so a stall
 * shows up as failures. Requests are skipped only while `maxOpen` are already in flight.
 */
export function openLoop(
  ratePerSecond: number,
  send: () => Promise<unknown>,
  maxOpen = MAX_OPEN,
): { readonly soFar: LoadReport; stop(): Promise<LoadReport> } {
  const report: LoadReport = { sent: 0, ok: 0, failed: 0, errors: [], failedSentAt: [], slowestMs: 0 };
  const inFlight = new Set<Promise<void>>();
  const started = performance.now();
  let omitted = 0;
  const timer = setInterval(() => {
    const due = Math.floor(((performance.now() - started) / 1000) * ratePerSecond) - omitted;
    while (report.sent < due) {
      if (inFlight.size >= maxOpen) {
        omitted += due - report.sent;
        return;
      }
      report.sent += 1;
      const sentAt = performance.now();
      const sentDate = Date.now();
      const one: Promise<void> = send()
        .then(() => {
          report.ok += 1;
          report.slowestMs = Math.max(report.slowestMs, Math.round(performance.now() - sentAt));
        })
        .catch((error: unknown) => {
          report.failed += 1;
          if (report.failedSentAt.length < MAX_FAILED_TIMES) report.failedSentAt.push(sentDate);
          if (report.errors.push(`${new Date().toISOString()}: ${(error as Error).message}`) > 10)
            report.errors.shift();
        })
        .finally(() => inFlight.delete(one));
      inFlight.add(one);
    }
  }, 10);
  return {
    soFar: report,
    async stop() {
      clearInterval(timer);
      await Promise.all(inFlight);
      return report;
    },
  };
}
