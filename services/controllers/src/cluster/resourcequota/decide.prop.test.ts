import { PODS, type Resource, type ResourceQuota } from "@trireme/api";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { countUsage } from "./decide.ts";

const pods = fc.record({ cpu: fc.nat(8), phase: fc.constantFrom("Pending", "Running", "Succeeded", "Failed") });

it("charges exactly the unfinished pods, regardless of the previous status", async () => {
  const property = fc.property(fc.array(fc.array(pods), { maxLength: 4 }), (history) => {
    const quota: ResourceQuota = { metadata: { name: "q" }, spec: { hard: { pods: "5", cpu: "5" } } };
    for (const present of history) {
      const objects = present.map(({ cpu, phase }) => ({
        metadata: { name: "p" },
        spec: { containers: [{ name: "c", resources: { requests: { cpu: `${cpu}` } } }] },
        status: { phase },
      }));
      const live = present.filter(({ phase }) => phase === "Pending" || phase === "Running");
      quota.status = countUsage(quota, [[PODS as Resource, objects]], 0);
      expect(quota.status.used).toEqual({
        pods: `${live.length}`,
        cpu: `${live.reduce((sum, { cpu }) => sum + cpu, 0)}`,
      });
      expect(countUsage(quota, [[PODS as Resource, objects.toReversed()]], 0)).toEqual(quota.status);
    }
  });
  await fc.assert(property);
});
