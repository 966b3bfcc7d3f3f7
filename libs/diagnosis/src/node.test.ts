import { expect, it } from "vitest";
import { diagnoseNode } from "./node.ts";

it.each([
  ["AddressHolder", true],
  ["ImagesMissing", false],
  ["MemoryPressure", false],
])("a ready node with the condition %s is healthy: %s", (type, healthy) => {
  const conditions = ["Ready", type].map((one) => ({ type: one, status: "True" }));
  expect(diagnoseNode({ kind: "Node", metadata: { name: "node1" }, status: { conditions } })).toMatchObject({
    healthy,
  });
});
