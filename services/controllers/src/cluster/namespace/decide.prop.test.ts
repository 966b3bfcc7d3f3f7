import { type NamespaceCondition, PODS, type Resource } from "@trireme/api";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { conditionsOf } from "./decide.ts";

const pods = fc.subarray(["a", "b"]).map((finalizers) => ({ metadata: { name: "p", finalizers } }));

it("never hides remaining content, and rewrites no condition while the content is unchanged", async () => {
  const property = fc.property(fc.array(fc.array(pods, { maxLength: 3 })), (history) => {
    const resource = PODS as Resource;
    let conditions: NamespaceCondition[] = [];
    for (const [step, objects] of history.entries()) {
      conditions = conditionsOf([{ resource, objects }], conditions, step * 1000);
      const active = new Set(conditions.filter(({ status }) => status === "True").map(({ type }) => type));
      expect(active.has("NamespaceContentRemaining")).toBe(objects.length > 0);
      expect(active.has("NamespaceFinalizersRemaining")).toBe(
        objects.some(({ metadata }) => metadata.finalizers.length > 0),
      );
      expect(conditionsOf([{ resource, objects: objects.toReversed() }], conditions, 60_000)).toEqual(conditions);
    }
  });
  await fc.assert(property);
});
