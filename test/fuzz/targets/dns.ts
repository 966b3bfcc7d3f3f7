/** An input is a query, and also the response of the upstream server. */
import { resolveWithAliases } from "../../../services/dns/src/aliases.ts";
import { ResponseCache } from "../../../services/dns/src/cache.ts";
import {
  RCODE,
  encodeWithin,
  parseQuery,
  queryOf,
  responseOf,
  responseWithCode,
  withAnswers,
} from "../../../services/dns/src/message.ts";
import { buildZone } from "../../../services/dns/src/zone.ts";

const ports = [{ name: "http", port: 80, protocol: "TCP" }];
const zone = buildZone(
  "cluster.local",
  [
    { metadata: { name: "web", namespace: "a" }, spec: { clusterIP: "10.96.0.10", ports } },
    { metadata: { name: "out", namespace: "a" }, spec: { type: "ExternalName", externalName: "example.org" } },
  ],
  [],
  1,
);

const names = ["web.a.svc", "out.a.svc", "_http._tcp.web.a.svc", "10-0-0-1.a.pod"].map(
  (name) => `${name}.cluster.local`,
);
const queries = [...names, "10.0.96.10.in-addr.arpa", "example.org"].flatMap((name) =>
  (["A", "SRV", "PTR"] as const).map((type) => queryOf({ name, type })),
);

export const seeds = [...queries, ...queries.flatMap((query) => run(query) ?? [])];

export function run(data: Buffer): Buffer | undefined {
  const known = responseWithCode(parseQuery(queries[0]!)!, RCODE.NOERROR);
  encodeWithin(withAnswers(known, data) ?? known, 512);
  const query = parseQuery(data);
  if (query === undefined) return undefined;
  const cache = new ResponseCache();
  cache.set(query, data, data, 0, "10.244.0.2");
  cache.get(query, data, 1000);
  const { result } = resolveWithAliases(zone, query.question, "10.244.0.2");
  const packet = result.type === "notzone" ? responseWithCode(query, RCODE.SERVFAIL) : responseOf(query, result, 1);
  return encodeWithin(packet, query.maxBytes);
}
