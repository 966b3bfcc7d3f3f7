import type { EndpointSlice } from "@trireme/api";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { MAX_ENDPOINTS_PER_SLICE, decideEndpointSlices, serviceOwner } from "./decide.ts";

const owner = serviceOwner({ metadata: { name: "web", uid: "s" }, spec: {} });
const ranges = fc.record({ port: fc.constantFrom(80, 81, 82), first: fc.nat(100), length: fc.nat(150) });
const steps = fc.record({
  desired: fc.uniqueArray(ranges, { selector: ({ port }) => port, maxLength: 2 }),
  writes: fc.nat(4),
});
const endpointsOf = (first: number, length: number) =>
  Array.from({ length }, (_, index) => ({ addresses: [`10.0.0.${first + index}`] }));
const targets = (groups: Pick<EndpointSlice, "ports" | "endpoints">[]): string[] =>
  groups
    .flatMap(({ ports, endpoints }) => endpoints!.map(({ addresses }) => `${addresses[0]}:${ports![0]!.port}`))
    .toSorted();

it("never drops a desired endpoint or overfills a slice, and converges after partial writes", async () => {
  const property = fc.property(fc.array(steps, { minLength: 1, maxLength: 4 }), (history) => {
    const slices = new Map<string, EndpointSlice>();
    for (const [index, { desired, writes }] of history.entries()) {
      const groups = desired.map(({ port, first, length }) => ({
        ports: [{ port }],
        endpoints: endpointsOf(first, length),
      }));
      const decide = () => decideEndpointSlices({ owner, groups, slices: [...slices.values()] });
      const before = new Set(targets([...slices.values()]));
      const kept = targets(groups).filter((one) => before.has(one));
      const isLast = index === history.length - 1;
      for (const { type, slice } of decide().slice(0, isLast ? Infinity : writes)) {
        expect(slices.has(slice.metadata.name)).toBe(type !== "create");
        expect(slice.endpoints!.length).toBeLessThanOrEqual(MAX_ENDPOINTS_PER_SLICE);
        if (type === "delete") slices.delete(slice.metadata.name);
        else slices.set(slice.metadata.name, slice);
        const after = new Set(targets([...slices.values()]));
        expect(kept.filter((one) => !after.has(one))).toEqual([]);
      }
      if (isLast) expect([targets([...slices.values()]), decide()]).toEqual([targets(groups), []]);
    }
  });
  await fc.assert(property, { numRuns: 50 });
});
