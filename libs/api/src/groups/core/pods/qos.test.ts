import { expect, it } from "vitest";
import { qosClassOf } from "./qos.ts";

it.each<[Record<string, string>, Record<string, string>, string]>([
  [{ cpu: "1000m", memory: "1073741824" }, { cpu: "1", memory: "1Gi" }, "Guaranteed"],
  [{ cpu: "0" }, { cpu: "1", memory: "1Gi" }, "Burstable"],
  [{}, { cpu: "0", memory: "1Gi" }, "Burstable"],
  [{ cpu: "0" }, { memory: "0" }, "BestEffort"],
  [{ cpu: "malformed" }, {}, "BestEffort"],
])("a pod with requests %j and limits %j is %s", (requests, limits, expected) => {
  const containers = [{ name: "c", resources: { requests, limits } }];
  expect(qosClassOf({ metadata: { name: "p" }, spec: { containers } })).toBe(expected);
});
