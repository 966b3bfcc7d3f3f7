import type { EndpointSlice, Service } from "@trireme/api";
import { decode, encode } from "dns-packet";
import { describe, expect, it } from "vitest";
import { encodeWithin, parseQuery, responseOf } from "./message.ts";
import { nameserversOf } from "./forwarder.ts";
import { buildZone, resolve } from "./zone.ts";

const service = (name: string, spec: Partial<Service["spec"]>): Service => ({
  metadata: { name, namespace: "default" },
  spec: { clusterIP: "10.96.0.10", ports: [{ name: "http", port: 80, protocol: "TCP" }], ...spec },
});
const slice = (name: string, endpoints: NonNullable<EndpointSlice["endpoints"]>): EndpointSlice => ({
  metadata: { name: `${name}-x`, namespace: "default", labels: { "kubernetes.io/service-name": name } },
  addressType: "IPv4",
  endpoints,
  ports: [{ name: "http", port: 8080, protocol: "TCP" }],
});

const zone = buildZone(
  "cluster.local",
  [
    service("web", {}),
    service("db", { clusterIP: "None" }),
    service("empty", { clusterIP: "None" }),
    service("out", { type: "ExternalName", clusterIP: "", externalName: "example.org" }),
  ],
  [
    slice("web", [{ addresses: ["10.244.1.9"], conditions: { ready: true } }]),
    slice("db", [
      { addresses: ["10.244.1.2"], hostname: "db-0", conditions: { ready: true } },
      { addresses: ["10.244.1.3"], conditions: { ready: true } },
      { addresses: ["10.244.1.4"], conditions: { ready: false } },
    ]),
  ],
  7,
);

/** Looks up a name and returns the record data, or the result type if there are no records. */
function lookup(name: string, type = "A"): string {
  const result = resolve(zone, { name, type });
  if (result.type !== "records") return result.type;
  return result.records
    .map((r) => (r.type === "SRV" ? `${r.data.port} ${r.data.target}` : r.type === "SOA" ? r.data.mname : r.data))
    .join(", ");
}

describe("an invalid object", () => {
  it("does not affect other names", () => {
    const endpoints = [
      { addresses: ["10.244.1.2"], hostname: "a b.c" },
      { addresses: ["example.org"] },
      { addresses: ["1.2.3"], hostname: "x" },
      {},
    ] as NonNullable<EndpointSlice["endpoints"]>;
    const names = { ...slice("bad", [{ addresses: ["example.org"] }]), addressType: "FQDN" } as const;
    const services = [
      service("bad", { clusterIP: "None" }),
      service("invalid", { clusterIP: "300.1.1.1" }),
      service("web", {}),
      service("long", { type: "ExternalName", externalName: `${"a".repeat(64)}.example.org` }),
    ];
    const built = buildZone("cluster.local", services, [slice("bad", endpoints), names], 1);
    const data = (name: string): unknown => {
      const result = resolve(built, { name: `${name}.default.svc.cluster.local`, type: "A" });
      return result.type === "records" ? result.records.map((record) => record.data) : result.type;
    };
    expect(data("web")).toEqual(["10.96.0.10"]);
    expect(data("bad")).toEqual(["10.244.1.2"]);
    expect(data("10-244-1-2.bad")).toEqual(["10.244.1.2"]);
    expect(data("invalid")).toBe("nxdomain");
    expect(data("long")).toBe("nodata");
  });
});

describe("zone", () => {
  it.each([
    ["web.default.svc.cluster.local", "A", "10.96.0.10"],
    ["WEB.Default.svc.cluster.local.", "A", "10.96.0.10"],
    ["web.default.svc.cluster.local", "AAAA", "nodata"],
    ["db.default.svc.cluster.local", "A", "10.244.1.2, 10.244.1.3"],
    ["db-0.db.default.svc.cluster.local", "A", "10.244.1.2"],
    ["10-244-1-3.db.default.svc.cluster.local", "A", "10.244.1.3"],
    ["10-244-1-4.db.default.svc.cluster.local", "A", "nxdomain"],
    ["empty.default.svc.cluster.local", "A", "nxdomain"],
    ["out.default.svc.cluster.local", "A", "example.org"],
    ["_http._tcp.web.default.svc.cluster.local", "SRV", "80 web.default.svc.cluster.local"],
    [
      "_http._tcp.db.default.svc.cluster.local",
      "SRV",
      "8080 db-0.db.default.svc.cluster.local, 8080 10-244-1-3.db.default.svc.cluster.local",
    ],
    ["_grpc._tcp.web.default.svc.cluster.local", "SRV", "nxdomain"],
    ["10-244-1-2.default.pod.cluster.local", "A", "10.244.1.2"],
    ["nope.default.svc.cluster.local", "A", "nxdomain"],
    ["web.nowhere.svc.cluster.local", "A", "nxdomain"],
    ["default.svc.cluster.local", "A", "nodata"],
    ["svc.cluster.local", "A", "nodata"],
    ["cluster.local", "SOA", "ns.dns.cluster.local"],
    ["other.cluster.local", "A", "nxdomain"],
    ["example.org", "A", "notzone"],
    ["notcluster.local", "A", "notzone"],
    ["10.0.96.10.in-addr.arpa", "PTR", "web.default.svc.cluster.local"],
    ["10.0.96.10.in-addr.arpa", "A", "nodata"],
    ["8.8.8.8.in-addr.arpa", "PTR", "notzone"],
    ["2.1.244.10.in-addr.arpa", "PTR", "db-0.db.default.svc.cluster.local"],
  ])("%s %s: %s", (name, type, expected) => {
    expect(lookup(name, type)).toBe(expected);
  });

  it("has a SOA record in negative results", () => {
    const result = resolve(zone, { name: "nope.default.svc.cluster.local", type: "A" });
    expect(result.type === "nxdomain" && result.soa).toMatchObject({
      name: "cluster.local",
      ttl: 5,
      data: { serial: 7 },
    });
  });
});

describe("messages", () => {
  const query = (name: string, edns?: number, type: "A" | "SRV" = "A") =>
    parseQuery(
      encode({
        type: "query",
        id: 9,
        flags: 256,
        questions: [{ name, type }],
        ...(edns === undefined
          ? {}
          : {
              additionals: [
                {
                  type: "OPT",
                  name: ".",
                  udpPayloadSize: edns,
                  extendedRcode: 0,
                  ednsVersion: 0,
                  flags: 0,
                  flag_do: false,
                  options: [],
                },
              ],
            }),
      }),
    )!;

  it("encode no more of 50,000 records than a message has room for", () => {
    const ports = Array.from({ length: 10_000 }, (_, n) => ({ name: `p${n}`, port: n + 1, protocol: "TCP" }));
    const endpoints = Array.from({ length: 5 }, (_, n) => ({ addresses: [`10.244.2.${n}`] }));
    const wide = { ...slice("wide", endpoints), ports };
    const big = buildZone("cluster.local", [service("wide", { clusterIP: "None" })], [wide], 1);
    const received = query("wide.default.svc.cluster.local", undefined, "SRV");
    const packet = responseOf(received, resolve(big, received.question) as never, 0);
    expect(packet.answers).toHaveLength(50_000);
    for (const maxBytes of [512, 65_535]) {
      const bytes = encodeWithin(packet, maxBytes);
      expect(bytes.length).toBeLessThanOrEqual(maxBytes);
      expect(decode(bytes).answers!.length).toBeGreaterThan(maxBytes / 200);
    }
  });

  it("contain the id, the flags and the rotated records", () => {
    const received = query("db.default.svc.cluster.local");
    const result = resolve(zone, received.question);
    const packet = decode(encodeWithin(responseOf(received, result as never, 1), received.maxBytes));
    expect([packet.id, packet.flags! & 15, packet.flag_aa, packet.flag_rd, packet.flag_ra]).toEqual([
      9,
      0,
      true,
      true,
      true,
    ]);
    expect(packet.answers?.map((a) => "data" in a && a.data)).toEqual(["10.244.1.3", "10.244.1.2"]);
    const missing = query("nope.default.svc.cluster.local");
    const negative = decode(encodeWithin(responseOf(missing, resolve(zone, missing.question) as never, 0), 512));
    expect([negative.flags! & 15, negative.authorities?.[0]?.type]).toEqual([3, "SOA"]);
  });

  it("are truncated to the client's size", () => {
    const many = Array.from({ length: 100 }, (_, n) => ({ addresses: [`10.244.2.${n}`], conditions: { ready: true } }));
    const big = buildZone("cluster.local", [service("many", { clusterIP: "None" })], [slice("many", many)], 1);
    for (const edns of [undefined, 4096]) {
      const received = query("many.default.svc.cluster.local", edns);
      const bytes = encodeWithin(responseOf(received, resolve(big, received.question) as never, 0), received.maxBytes);
      expect(bytes.length).toBeLessThanOrEqual(edns === undefined ? 512 : 1232);
      const packet = decode(bytes);
      expect(packet.flag_tc).toBe(true);
      expect(packet.answers!.length).toBeGreaterThan(5);
    }
  });

  it("are ignored if invalid", () => {
    expect(parseQuery(Buffer.from("nonsense"))).toBeUndefined();
    expect(parseQuery(encode({ type: "response", id: 1, questions: [{ name: "a", type: "A" }] }))).toBeUndefined();
  });
});

describe("nameserversOf", () => {
  it("skips own and invalid addresses", () => {
    const text = "# x\nnameserver 10.0.0.1\nnameserver 1.1.1.1\nnameserver fe80::1%eth0\nnameserver x\nsearch a\n";
    expect(nameserversOf(text, ["10.0.0.1"])).toEqual([
      { address: "1.1.1.1", port: 53 },
      { address: "fe80::1%eth0", port: 53 },
    ]);
  });
});

it("resolves aliases in their namespace, but not in place of a Service", () => {
  const db = service("my-db", { clusterIP: "10.96.0.11" });
  db.metadata.annotations = { "trireme.dev/dns-aliases": "my_db,db.web,web" };
  const aliased = buildZone("cluster.local", [service("web", {}), db], [], 1);
  const names = ["My_DB.default", "db.web.default", "web.default", "my_db.other"];
  expect(names.map((name) => resolve(aliased, { name: `${name}.svc.cluster.local`, type: "A" }))).toMatchObject([
    ...["10.96.0.11", "10.96.0.11", "10.96.0.10"].map((data) => ({ records: [{ data }] })),
    { type: "nxdomain" },
  ]);
});

it("does not decode a large query, whose names can be long chains of pointers", () => {
  const query = Buffer.alloc(65_000);
  query.writeUInt16BE(10_000, 4);
  for (let at = 12; at < query.length; at += 2) query.writeUInt16BE(0xc000 | Math.min(at - 2, 0x3ffe), at);
  expect(parseQuery(query)).toBeUndefined();
});
