import { type EndpointSlice, internalIpv4 } from "@trireme/api";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { nodeHistories } from "../../../testing/node-harness.ts";
import { COMPONENTS, serviceOf, sliceOf } from "./decide.ts";

it("lists all nodes, even unready ones, and converges in one write regardless of node order", async () => {
  const component = COMPONENTS.find(({ on }) => on === "nodes")!;
  const property = fc.property(nodeHistories, (history) => {
    let slice: EndpointSlice | undefined;
    for (const nodes of history) {
      slice = sliceOf(component, serviceOf(component), undefined, nodes, slice) ?? slice;
      const ready = slice!.endpoints!.filter(({ conditions }) => conditions?.ready);
      expect(new Set(ready.flatMap(({ addresses }) => addresses))).toEqual(new Set(nodes.map(internalIpv4)));
      expect(sliceOf(component, serviceOf(component), undefined, nodes.toReversed(), slice)).toBeUndefined();
    }
  });
  await fc.assert(property);
});
