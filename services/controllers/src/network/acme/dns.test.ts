import { Resolver } from "node:dns/promises";
import { afterEach, expect, it, vi } from "vitest";
import { currentAddresses } from "./dns.ts";

const OLD = "203.0.113.1";
const NEW = "203.0.113.2";

afterEach(() => vi.restoreAllMocks());

/** The machine's resolver has cached the old address, and the zone's name server has the new address. */
function stubZone(nameServer: string): void {
  const records: Record<string, string[]> = {
    "cache shop.test NS": ["ns.shop.test"],
    "cache ns.shop.test A": [nameServer],
    "cache www.shop.test A": [OLD],
    [`${nameServer} www.shop.test A`]: [NEW],
  };
  async function resolve(this: Resolver, name: string, type: string): Promise<string[]> {
    const server = this.getServers().includes(nameServer) ? nameServer : "cache";
    return records[`${server} ${name} ${type}`] ?? [];
  }
  vi.spyOn(Resolver.prototype, "resolve").mockImplementation(resolve as never);
}

it("returns the address from the name server of the enclosing zone, not from a cache", async () => {
  stubZone("203.0.113.53");
  expect(await currentAddresses("www.shop.test")).toEqual([NEW]);
});

it("sends no query to a private address that a tenant names as its name server", async () => {
  stubZone("10.201.202.53");
  expect(await currentAddresses("www.shop.test")).toEqual([OLD]);
});
