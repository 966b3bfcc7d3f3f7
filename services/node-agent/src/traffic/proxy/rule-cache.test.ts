/**
 * Goal: incremental updates produce the same table as a full rebuild, and recompute only what has changed. Method:
 * apply seeded random changes to Services that share addresses and ports.
 */
import type { EndpointSlice, Service } from "@trireme/api";
import { parseIpv4Cidr } from "@trireme/api";
import { createPrng } from "@trireme/base";
import { PRIMARY_LABELS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { PartedTable, renderChanges } from "../network/nft-table.ts";
import type { NodeNetwork } from "./node-network.ts";
import { baseTable, proxyTable, serviceTable } from "./render.ts";
import { RuleCache } from "./rule-cache.ts";
import { portRules } from "./service-rules.ts";

const network: NodeNetwork = { podCidrs: [parseIpv4Cidr("10.244.1.0/24")!], servers: [], nodes: [] };
const linesOf = (commands: string): string[] =>
  commands
    .split("\n")
    // The order of elements and of unrelated commands does not matter.
    .map((line) => line.replace(/{ (.*) }$/, (_, list: string) => list.split(", ").toSorted().join()))
    .toSorted();

it.each([
  ["drops the endpoints of a dead node", { app: "web" }, 0],
  ["keeps a primary there while its slice has it", PRIMARY_LABELS, 1],
])("%s", (_, selector, remaining) => {
  const metadata = { name: "a", namespace: "shop", labels: { "kubernetes.io/service-name": "a" } };
  const ports = [{ port: 80, protocol: "TCP" }];
  const service = { metadata, spec: { clusterIP: "10.96.0.5", ports, selector } } as Service;
  const endpoints = [{ addresses: ["10.244.1.2"], nodeName: "n2" }];
  const slice = { metadata, addressType: "IPv4", ports, endpoints } as EndpointSlice;
  const cache = new RuleCache();
  const targets = (deadNodes: string[]) =>
    cache.update([service], [slice], "n1", { ...network, deadNodes }, () => undefined).get("shop/a")![0]!.targets;
  expect(targets([])).toHaveLength(1);
  expect(targets(["n2"])).toHaveLength(remaining);
});

it("returns the same rules, faults and changes as a computation from all objects", () => {
  const prng = createPrng(1);
  const random = (limit: number): number => prng.int(0, limit - 1);
  const cache = new RuleCache();
  const table = new PartedTable();
  const services = new Map<number, Service>();
  const slices = new Map<number, EndpointSlice>();
  let full = proxyTable([], network);
  table.update(new Map([["base", baseTable(network)]]));
  for (let round = 0; round < 300; round++) {
    const id = random(12);
    if (random(4) === 0) services.delete(id);
    else if (random(2) === 0) services.set(id, randomService(id, random));
    else slices.set(id, randomSlice(id, random));
    const lists = [[...services.values()], [...slices.values()]] as const;
    const faults: [string[], string[]] = [[], []];
    const groups = cache.update(...lists, "n1", network, ({ metadata }, _, text) => {
      faults[0].push(`${metadata.name} ${text}`);
    });
    const rules = portRules(...lists, "n1", network, ({ metadata }, _, text) => {
      faults[1].push(`${metadata.name} ${text}`);
    });
    expect([...groups.values()].flat().toSorted((a, b) => (a.key < b.key ? -1 : 1))).toEqual(rules);
    expect(faults[0].toSorted()).toEqual(faults[1].toSorted());
    const parts = [...groups].map(([key, own]) => [`services ${key}`, serviceTable(own)] as const);
    const { after, before } = table.update(new Map([["base", baseTable(network)], ...parts]));
    const next = proxyTable(rules, network);
    expect(linesOf(renderChanges("t", before, after))).toEqual(linesOf(renderChanges("t", full, next)));
    full = next;
  }
});

it("computes only the changed Service", () => {
  const cache = new RuleCache();
  const services = Array.from({ length: 50 }, (_, id) => randomService(id, () => 0));
  const update = (slices: EndpointSlice[]): ReadonlyMap<string, unknown> =>
    cache.update(services, slices, "n1", network, () => undefined);
  const before = update([]);
  const after = update([randomSlice(7, () => 1)]);
  expect([...after].filter(([key, rules]) => before.get(key) !== rules).map(([key]) => key)).toEqual(["default/s7"]);
});

/** Returns a random Service, whose cluster IP, node port or external address may collide with another Service's. */
function randomService(id: number, random: (limit: number) => number): Service {
  const port = { port: 80 + random(2), nodePort: 30_000 + id + random(2) };
  return {
    metadata: { name: `s${id}`, namespace: "default", creationTimestamp: `20${10 + id}-01-01T00:00:00Z` },
    spec: {
      clusterIP: `10.96.0.${id + (random(8) === 7 ? 1 : 0)}`,
      ports: [port],
      ...(random(4) === 3 ? { externalIPs: [`10.96.0.${random(12)}`, "192.0.2.1"] } : {}),
    },
  };
}

function randomSlice(id: number, random: (limit: number) => number): EndpointSlice {
  const endpoints = Array.from({ length: random(4) }, () => ({ addresses: [`10.244.1.${random(9) + 2}`] }));
  return {
    metadata: { name: `s${id}`, namespace: "default", labels: { "kubernetes.io/service-name": `s${id}` } },
    addressType: "IPv4",
    endpoints,
    ports: [{ port: 8080 }],
  };
}

it("serves a load balancer at the node's own address if that is behind the external one, or the node is not Ready", () => {
  const spec = { type: "LoadBalancer", clusterIP: "10.96.0.9", ports: [{ port: 80 }] };
  const status = { loadBalancer: { ingress: [{ ip: "203.0.113.7", ports: [{ port: 80, protocol: "TCP" }] }] } };
  const service = { metadata: { namespace: "default", name: "web" }, spec, status } as Service;
  const cache = new RuleCache();
  const addressesWith = (more: object): unknown =>
    cache.update([service], [], "n", { ...network, ...more }, () => {}).get("default/web")?.[0]?.loadBalancerIPs;
  expect(addressesWith({ address: "192.0.2.1" })).toEqual(["203.0.113.7"]);
  expect(addressesWith({ address: "192.0.2.1", externalAddress: "203.0.113.7" })).toEqual(["203.0.113.7", "192.0.2.1"]);
  expect(addressesWith({ address: "192.0.2.1", loadBalancer: "nodes" })).toEqual(["203.0.113.7", "192.0.2.1"]);
  expect(addressesWith({ address: "192.0.2.1", loadBalancer: "nodes", isExcluded: true })).toEqual(["203.0.113.7"]);
});
