import type { EndpointSlice, Ipv4, Ipv4Cidr, Service } from "@trireme/api";
import { PRIMARY_LABELS } from "@trireme/contracts";
import { expect, it } from "vitest";
import { portRules } from "./service-rules.ts";
import { primaryFronts } from "./stale-flows.ts";

const network = { address: "10.0.0.1" as Ipv4, podCidrs: ["10.244.0.0/16" as Ipv4Cidr], servers: [], nodes: [] };

function frontsOf(selector: Record<string, string>, ready: boolean) {
  const spec = { type: "NodePort", selector, clusterIP: "10.96.0.9", ports: [{ port: 5432, nodePort: 30_001 }] };
  const slice: EndpointSlice = {
    metadata: { name: "db", namespace: "blog", labels: { "kubernetes.io/service-name": "db" } },
    addressType: "IPv4",
    ports: [{ port: 5432 }],
    endpoints: [{ addresses: ["10.244.1.2"], conditions: { ready, serving: ready } }],
  };
  const service = { metadata: { name: "db", namespace: "blog" }, spec } as Service;
  return [...primaryFronts(portRules([service], [slice], "n1", network), network).values()];
}

it("resets the connections of a database only once it has a primary, and those of no other Service", () => {
  const addresses = [{ ip: "10.96.0.9" }, { ip: "10.0.0.1", port: 30_001 }];
  expect(frontsOf(PRIMARY_LABELS, true)).toEqual([{ addresses, backends: ["10.244.1.2"] }]);
  expect(frontsOf(PRIMARY_LABELS, false)).toEqual([]);
  expect(frontsOf({ app: "db" }, true)).toEqual([]);
});
