import { get } from "node:http";
import { tryParseJson } from "@trireme/base";
import { Exposition, type Page } from "@trireme/telemetry";

/** Timeout for `/varz`. It is local and served from memory, so a slower response means that NATS is hung. */
const TIMEOUT_MS = 1000;

/** Maximum response size. A typical response is about 2 KB. */
const MAX_BYTES = 256 * 1024;

/** The nats-server `/varz` fields to export. Metric names match prometheus-nats-exporter. */
const VARZ: readonly (readonly [field: string, type: "counter" | "gauge", help: string])[] = [
  ["connections", "gauge", "Connected clients."],
  ["total_connections", "counter", "Clients that have connected since the start."],
  ["routes", "gauge", "Connections to the other servers."],
  ["subscriptions", "gauge", "Subscriptions."],
  ["slow_consumers", "counter", "Clients disconnected because they read too slowly."],
  ["in_msgs", "counter", "Messages received."],
  ["out_msgs", "counter", "Messages sent."],
  ["in_bytes", "counter", "Bytes received."],
  ["out_bytes", "counter", "Bytes sent."],
  ["mem", "gauge", "Resident memory, bytes."],
  ["cpu", "gauge", "CPU usage, percent of one core."],
  ["max_connections", "gauge", "Maximum number of connections."],
  ["max_payload", "gauge", "Maximum message payload in bytes."],
];

/** The decoded response of `/varz`. */
export type Varz = Readonly<Record<string, unknown>>;

/** Returns a metrics page that queries the local NATS server's monitoring endpoint on each scrape. */
export function natsPage(host: string, port: number): Page {
  return async () => renderNats(await readVarz(host, port));
}

/** Renders the metrics. `varz` is undefined if the server did not respond. */
export function renderNats(varz: Varz | undefined): string {
  const out = new Exposition();
  out
    .family("tri_nats_up", "gauge", "Whether the local nats-server responds (1) or not (0).")
    .add({}, varz === undefined ? 0 : 1);
  if (varz === undefined) return out.text();
  for (const [field, type, help] of VARZ) {
    const value = varz[field];
    if (typeof value === "number") out.family(`gnatsd_varz_${field}`, type, help).add({}, value);
  }
  const start = Date.parse(typeof varz["start"] === "string" ? varz["start"] : "");
  if (!Number.isNaN(start)) {
    out.family("tri_nats_start_time_seconds", "gauge", "Start time, seconds since the epoch.").add({}, start / 1000);
  }
  return out.text();
}

/** Resolves to undefined if the server does not respond. */
export function readVarz(host: string, port: number): Promise<Varz | undefined> {
  return new Promise((resolve) => {
    const request = get({ host, port, path: "/varz", agent: false }, (response) => {
      let text = "";
      response.setEncoding("utf8").on("data", (piece: string) => {
        text += piece;
        if (text.length > MAX_BYTES) request.destroy();
      });
      response.on("error", () => resolve(undefined));
      // A server that is shutting down may truncate its response. Report it as down.
      response.on("end", () => resolve(response.statusCode === 200 ? (tryParseJson(text) as Varz) : undefined));
    });
    const timer = setTimeout(() => request.destroy(), TIMEOUT_MS);
    request.on("error", () => resolve(undefined));
    request.on("close", () => {
      clearTimeout(timer);
      resolve(undefined);
    });
  });
}
