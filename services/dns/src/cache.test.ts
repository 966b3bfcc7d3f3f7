import { type Answer, decode, encode } from "dns-packet";
import { describe, expect, it } from "vitest";
import { ResponseCache } from "./cache.ts";
import { RCODE, parseQuery } from "./message.ts";

const queryFor = (name: string, id = 1, more: object = {}): Buffer =>
  encode({ type: "query", id, flags: 256, questions: [{ name, type: "A" }], ...more });
const address = (ttl: number): Answer => ({ name: "example.org", type: "A", ttl, data: "192.0.2.1" });
const soa = (ttl: number, minimum: number): Answer => {
  const data = { mname: "ns", rname: "admin", serial: 1, refresh: 1, retry: 1, expire: 1, minimum };
  return { name: "org", type: "SOA", ttl, data };
};
const CLIENT = "10.244.1.2";
const OPT = { type: "OPT", name: ".", udpPayloadSize: 1232, flags: 0, options: [] } as unknown as Answer;

interface Response {
  readonly code?: number;
  readonly flags?: number;
  readonly answers?: Answer[];
  readonly authorities?: Answer[];
  readonly additionals?: Answer[];
  readonly name?: string;
}

/** Returns a cache that holds one response, stored at time 0. */
function cacheWith({ code = RCODE.NOERROR, flags = 0, name = "example.org", ...records }: Response): ResponseCache {
  const cache = new ResponseCache();
  const query = queryFor("example.org");
  const response = encode({ type: "response", flags: flags | code, questions: [{ name, type: "A" }], ...records });
  cache.set(parseQuery(query)!, query, response, 0, CLIENT);
  return cache;
}

function get(cache: ResponseCache, nowMs: number, query = queryFor("example.org")): Buffer | undefined {
  return cache.get(parseQuery(query)!, query, nowMs);
}

describe("ResponseCache", () => {
  // Columns: description, response, expected cache TTL in seconds.
  it.each<[string, Response, number]>([
    ["the shortest lifetime of its records", { answers: [address(60), address(30)] }, 30],
    ["at most an hour", { answers: [address(86_400)] }, 3600],
    ["the lifetime of the SOA record if the name does not exist", { code: 3, authorities: [soa(20, 900)] }, 20],
    ["the minimum of the SOA record if there is no address", { authorities: [soa(900, 15)] }, 15],
    ["the lifetime of other records than OPT", { answers: [address(60)], additionals: [OPT] }, 60],
    ["no time without SOA record", { code: RCODE.NXDOMAIN }, 0],
    ["no time if it is truncated", { flags: 512, answers: [address(60)] }, 0],
    ["no time if it is an error", { code: RCODE.SERVFAIL, answers: [address(60)] }, 0],
    ["no time if the lifetime is 0", { answers: [address(0)] }, 0],
    ["no time if it responds to another question", { name: "example.net", answers: [address(60)] }, 0],
  ])("keeps a response for %s", (_, response, seconds) => {
    const cache = cacheWith(response);
    expect(get(cache, seconds * 1000 - 1) !== undefined).toBe(seconds > 0);
    expect(get(cache, seconds * 1000)).toBeUndefined();
  });

  it.each([
    ["a dot in a label", "\x05k.org"],
    ["a character whose lower case is ASCII", "\x03\u212a\x03org"],
  ])("does not use the response for a name with %s for another name", (_, labels) => {
    const renamed = (message: Buffer): Buffer =>
      Buffer.concat([message.subarray(0, 12), Buffer.from(labels), message.subarray(18)]);
    const query = renamed(queryFor("k.org"));
    const response = queryFor("k.org", 1, { type: "response", flags: RCODE.NXDOMAIN, authorities: [soa(60, 60)] });
    const cache = new ResponseCache();
    cache.set(parseQuery(query)!, query, renamed(response), 0, CLIENT);
    expect(get(cache, 0, queryFor("k.org"))).toBeUndefined();
  });

  it("returns the id and spelling of the query, and the remaining lifetime", () => {
    const bytes = get(cacheWith({ answers: [address(60)] }), 20_000, queryFor("EXAMPLE.org", 77))!;
    const { id, questions, answers } = decode(bytes);
    expect([id, questions?.[0]?.name, answers]).toMatchObject([77, "EXAMPLE.org", [{ ttl: 40, data: "192.0.2.1" }]]);
  });

  it("distinguishes queries that may have other responses", () => {
    const cache = cacheWith({ answers: [address(60)] });
    for (const more of [{ additionals: [OPT] }, { flags: 0 }, { questions: [{ name: "example.org", type: "AAAA" }] }]) {
      expect(get(cache, 0, queryFor("example.org", 1, more))).toBeUndefined();
    }
  });

  it("ignores invalid responses", () => {
    const cache = new ResponseCache();
    const query = queryFor("example.org");
    const whole = encode({ type: "response", questions: [{ name: "example.org", type: "A" }], answers: [address(60)] });
    for (let length = 0; length < whole.length; length++) {
      cache.set(parseQuery(query)!, query, whole.subarray(0, length), 0, CLIENT);
    }
    expect(get(cache, 0)).toBeUndefined();
  });

  it("removes the least recently used response when it is full", () => {
    const cache = new ResponseCache();
    const names = Array.from({ length: 10_001 }, (_, i) => `${i}.example.org`);
    for (const name of names) {
      const query = queryFor(name);
      const response = encode({ type: "response", questions: [{ name, type: "A" }], answers: [address(60)] });
      cache.set(parseQuery(query)!, query, response, 0, CLIENT);
      get(cache, 0, queryFor(names[0]!));
    }
    const isCached = (i: number): boolean => get(cache, 0, queryFor(names[i]!)) !== undefined;
    expect([0, 1, 2, 10_000].map(isCached)).toEqual([true, false, true, true]);
  });

  it.each([
    ["small", 10_001, 1],
    ["large", 200, 1000],
  ])("keeps the response of a client while another fills it with %s ones", (_, count, records) => {
    const cache = cacheWith({ answers: [address(60)] });
    const answers = Array.from({ length: records }, () => address(60));
    for (let i = 0; i < count; i++) {
      const query = queryFor(`${i}.test`);
      const response = encode({ type: "response", questions: [{ name: `${i}.test`, type: "A" }], answers });
      cache.set(parseQuery(query)!, query, response, 0, "10.244.1.3");
    }
    expect([get(cache, 0), get(cache, 0, queryFor("0.test"))]).toEqual([expect.any(Buffer), undefined]);
  });
});
