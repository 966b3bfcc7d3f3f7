import type { Registry } from "@trireme/telemetry";
import type { Query } from "./message.ts";

const RCODES = ["NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED"];
/** Query types with their own label value. The rest are reported as "other" to bound cardinality. */
const TYPES = new Set(["A", "AAAA", "SRV", "PTR", "SOA", "NS", "TXT", "CNAME", "MX", "HTTPS"]);
const SIZES = [64, 128, 256, 512, 1024, 2048, 4096, 16_384, 65_536];

/** DNS metrics, named as in CoreDNS so that existing dashboards work. */
export class DnsMetrics {
  private readonly server: string;
  private readonly domain: string;
  private readonly requests;
  private readonly responses;
  private readonly duration;
  private readonly requestSize;
  private readonly responseSize;
  private readonly forwardDuration;
  private readonly cacheHits;
  private readonly cacheMisses;

  /** `server` is the value of the `server` label, e.g. `dns://10.0.0.1:53`. `domain` is the cluster domain. */
  constructor(registry: Registry, server: string, domain: string) {
    this.server = server;
    this.domain = domain;
    const labels = ["server", "zone", "proto"] as const;
    const name = "coredns_dns";
    this.requests = registry.counter(`${name}_requests_total`, "Queries.", [...labels, "family", "type"]);
    this.responses = registry.counter(`${name}_responses_total`, "Responses.", ["server", "zone", "rcode"]);
    this.duration = registry.histogram(`${name}_request_duration_seconds`, "Response time.", ["server", "zone"]);
    this.responseSize = registry.histogram(`${name}_response_size_bytes`, "Response size.", labels, SIZES);
    this.requestSize = registry.histogram(`${name}_request_size_bytes`, "Query size.", labels, SIZES);
    this.cacheHits = registry.counter("coredns_cache_hits_total", "Responses from the cache.", [
      "server",
      "zones",
      "type",
    ]);
    this.cacheMisses = registry.counter("coredns_cache_misses_total", "Queries without a cached response.", [
      "server",
      "zones",
    ]);
    this.forwardDuration = registry.histogram(
      "coredns_proxy_request_duration_seconds",
      "Response time of upstream servers.",
      ["proxy_name", "rcode"] as const,
    );
  }

  request(protocol: "udp" | "tcp", bytes: number): void {
    this.requestSize.observe(bytes, { server: this.server, zone: ".", proto: protocol });
  }

  response(query: Query, protocol: "udp" | "tcp", rcode: number, milliseconds: number, bytes: number): void {
    const { server } = this;
    const zone = query.question.name.toLowerCase().endsWith(this.domain) ? `${this.domain}.` : ".";
    const type = TYPES.has(query.question.type) ? query.question.type : "other";
    this.requests.inc({ server, zone, proto: protocol, family: 1, type });
    this.responses.inc({ server, zone, rcode: RCODES[rcode] ?? "other" });
    this.duration.observe(milliseconds / 1000, { server, zone });
    this.responseSize.observe(bytes, { server, zone, proto: protocol });
  }

  /** Records a response cache lookup. `rcode` is undefined on a miss. */
  cache(rcode: number | undefined): void {
    const labels = { server: this.server, zones: "." };
    if (rcode === undefined) this.cacheMisses.inc(labels);
    else this.cacheHits.inc({ ...labels, type: rcode === 0 ? "success" : "denial" });
  }

  /** Records the latency of a forwarded query. `rcode` is undefined if no upstream server responded. */
  forwarded(milliseconds: number, rcode: number | undefined): void {
    const label = rcode === undefined ? "none" : (RCODES[rcode] ?? "other");
    this.forwardDuration.observe(milliseconds / 1000, { proxy_name: "forward", rcode: label });
  }
}
