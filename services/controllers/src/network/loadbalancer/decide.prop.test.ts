import { type Service, isNodeReady } from "@trireme/api";
import { ANNOUNCED, announcedBy } from "@trireme/contracts";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { nodeHistories } from "../../../testing/node-harness.ts";
import { decideLoadBalancers } from "./decide.ts";

it.each(["nodes", "192.0.2.1-192.0.2.3"])(
  "%s: never assigns an address and port twice, and converges",
  async (setting) => {
    const property = fc.property(
      nodeHistories,
      fc.iterator(fc.tuple(fc.nat(4), fc.constantFrom(80, 443)), { minLength: Infinity }),
      (history, creations) => {
        let services: Service[] = [];
        for (const nodes of history) {
          const [id, port] = creations.next().value as [number, number];
          services = services.filter(({ metadata }) => metadata.name !== `s${id}`);
          services.push({ metadata: { name: `s${id}` }, spec: { type: "LoadBalancer", ports: [{ port }] } });
          const state = {
            services,
            nodes,
            setting,
            endpointNodes: () => new Set<string>(),
            hostPortOwner: () => undefined,
            grants: () => undefined,
          };
          for (const { service, addresses, node } of decideLoadBalancers(state).updates) {
            const announced = { type: ANNOUNCED, status: "True", reason: "", lastTransitionTime: "" };
            const conditions = node === undefined ? [] : [{ ...announced, message: announcedBy(node) }];
            const ports = node === undefined ? [{ port: service.spec.ports![0]!.port, protocol: "TCP" }] : [];
            service.status = { loadBalancer: { ingress: addresses.map((ip) => ({ ip, ports })) }, conditions };
            const used = services.flatMap(socketsOf);
            expect(used).toEqual([...new Set(used)]);
          }
          expect(decideLoadBalancers(state).updates).toEqual([]);
          const capacity = setting === "nodes" ? new Set(services.map(({ spec }) => spec.ports![0]!.port)).size : 3;
          const served = services.filter((one) => socketsOf(one).length > 0);
          if (nodes.some(isNodeReady)) expect(served).toHaveLength(Math.min(capacity, services.length));
        }
      },
    );
    await fc.assert(property);
  },
);

function socketsOf({ spec, status }: Service): string[] {
  return (status?.loadBalancer?.ingress ?? []).map(({ ip }) => `${ip}:${spec.ports![0]!.port}`);
}
