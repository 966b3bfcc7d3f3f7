import { type EndpointSlice, internalIpv4, isNodeReady } from "@trireme/api";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { nodeHistories } from "../../../testing/node-harness.ts";
import { dnsService, dnsSlice } from "./decide.ts";

it("routes to exactly the Ready nodes, and converges in one write regardless of node order", async () => {
  const service = dnsService("10.96.0.0/16");
  const property = fc.property(nodeHistories, (history) => {
    let slice: EndpointSlice | undefined;
    for (const nodes of history) {
      slice = dnsSlice(service, nodes, slice) ?? slice;
      const ready = slice!.endpoints!.filter(({ conditions }) => conditions?.ready);
      expect(new Set(ready.flatMap(({ addresses }) => addresses))).toEqual(
        new Set(nodes.filter(isNodeReady).map(internalIpv4)),
      );
      expect(dnsSlice(service, nodes.toReversed(), slice)).toBeUndefined();
    }
  });
  await fc.assert(property);
});
