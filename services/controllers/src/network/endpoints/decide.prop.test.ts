import type { Endpoints } from "@trireme/api";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { decideEndpoints } from "./decide.ts";

const service = { metadata: { name: "web" }, spec: {} };

it("publishes exactly the ready addresses, and converges in one write regardless of endpoint order", async () => {
  const property = fc.property(fc.array(fc.array(fc.boolean(), { maxLength: 4 })), (history) => {
    const ports = [{ port: 80 }];
    let present: Endpoints | undefined;
    for (const readiness of history) {
      const endpoints = readiness.map((ready, index) => ({ addresses: [`10.0.0.${index}`], conditions: { ready } }));
      present = decideEndpoints(service, [{ ports, endpoints }], present) ?? present;
      const published = present!.subsets!.flatMap(({ addresses = [] }) => addresses.map(({ ip }) => ip));
      expect(published).toEqual(endpoints.flatMap(({ addresses, conditions }) => (conditions.ready ? addresses : [])));
      expect(decideEndpoints(service, [{ ports, endpoints: endpoints.toReversed() }], present)).toBeUndefined();
    }
  });
  await fc.assert(property);
});
