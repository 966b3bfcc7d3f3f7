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

it.each(["DiskPressure", "ImagesMissing"])("the fix of %s shows what fills the disk", (type) => {
  const conditions = ["Ready", type].map((one) => ({ type: one, status: "True" }));
  expect(diagnoseNode({ kind: "Node", metadata: { name: "node1" }, status: { conditions } })).toMatchObject({
    fixes: [{ command: "tri top nodes node1 --disk" }],
  });
});
