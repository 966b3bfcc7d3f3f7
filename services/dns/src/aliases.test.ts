import type { Service } from "@trireme/api";
import { DNS_ALIASES, INGRESS_PROXY_HOST, INGRESS_SERVICE, NETWORKS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { resolveWithAliases } from "./aliases.ts";
import { buildZone } from "./zone.ts";

const service = (name: string, spec: Service["spec"]): Service => ({ metadata: { name, namespace: "n" }, spec });
const external = (name: string, externalName: string): Service => service(name, { type: "ExternalName", externalName });
const inside = (name: string): string => `${name}.n.svc.cluster.local`;

const zone = buildZone(
  "cluster.local",
  [
    service("web", { clusterIP: "10.96.0.9" }),
    external("alias", inside("web")),
    external("twice", inside("alias")),
    external("outside", "example.org"),
    external("missing", inside("none")),
    external("loop", inside("loop")),
  ],
  [],
  1,
);

// Columns: query name, query type, expected record data, and the out-of-zone CNAME target, if any.
it.each<[string, string, string[], string?]>([
  ["web", "A", ["10.96.0.9"]],
  ["alias", "A", [inside("web"), "10.96.0.9"]],
  ["alias", "AAAA", [inside("web")]],
  ["alias", "CNAME", [inside("web")]],
  ["twice", "A", [inside("alias"), inside("web"), "10.96.0.9"]],
  ["outside", "A", ["example.org"], "example.org"],
  ["outside", "CNAME", ["example.org"]],
  ["missing", "A", [inside("none")]],
  ["loop", "A", Array<string>(9).fill(inside("loop"))],
])("%s %s", (name, type, data, target) => {
  const found = resolveWithAliases(zone, { name: inside(name), type });
  const records = found.result.type === "records" ? found.result.records : [];
  expect([records.map((record) => record.data), found.target]).toEqual([data, target]);
});

it.each([
  ["edge.test.shop", ["10.96.0.80"]],
  ["tenant.test.tenant", ["10.96.0.80"]],
  ["tenant.test.shop", []],
])("resolves the alias of a proxy %s to %j, since a tenant adds no name to a shared network", (name, addresses) => {
  const proxies = ["edge", "shop", "tenant"].map((namespace) => ({
    ...external("proxy", INGRESS_PROXY_HOST),
    metadata: { name: "proxy", namespace, annotations: { [DNS_ALIASES]: `${namespace}.test`, [NETWORKS]: "web" } },
  }));
  const ingress = { metadata: INGRESS_SERVICE, spec: { clusterIP: "10.96.0.80" } };
  const shared = buildZone("cluster.local", [...proxies, ingress], [], 1, (one) => one !== "tenant");
  const { result } = resolveWithAliases(shared, { name: `${name}.svc.cluster.local`, type: "A" });
  expect(result.type === "records" ? result.records.map(({ data }) => data) : []).toEqual(addresses);
});

it("gives a proxy no address while the cluster has no Ingress, since any project may then publish port 80", () => {
  const alone = buildZone("cluster.local", [external("proxy", INGRESS_PROXY_HOST)], [], 1);
  expect(resolveWithAliases(alone, { name: inside("proxy"), type: "A" }).result.type).toBe("nodata");
});
