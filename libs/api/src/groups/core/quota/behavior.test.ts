import { applyDefaults, validateCreate } from "@trireme/api-machinery";
import { describe, expect, it } from "vitest";
import { LIMITRANGES, type LimitRange, type LimitRangeItem } from "../../../index.ts";

function errorsOf(...limits: Partial<LimitRangeItem>[]): string[] {
  const object = { metadata: { name: "l", namespace: "n" }, spec: { limits } } as LimitRange;
  return validateCreate(LIMITRANGES, applyDefaults(LIMITRANGES, object)).map(
    ({ field, message }) => `${field}: ${message}`,
  );
}

describe("a LimitRange", () => {
  it.each<[string, Partial<LimitRangeItem>, string]>([
    [
      "a minimum above the maximum",
      { type: "Pod", min: { cpu: "2" }, max: { cpu: "1" } },
      'spec.limits[0].min[cpu]: Invalid value: "2": min value 2 is greater than max value 1',
    ],
    [
      "a default request above the default limit",
      { type: "Container", default: { cpu: "100m" }, defaultRequest: { cpu: "1" } },
      'spec.limits[0].defaultRequest[cpu]: Invalid value: "1": default request value 1 is greater than default limit value 100m',
    ],
    [
      "an unknown type",
      { type: "container" },
      'spec.limits[0].type: Invalid value: "container": must be a standard limit type or fully qualified',
    ],
    [
      "defaults of pods",
      { type: "Pod", default: { cpu: "1" } },
      "spec.limits[0].default: Forbidden: may not be specified when `type` is 'Pod'",
    ],
    [
      "a ratio below 1",
      { type: "Container", maxLimitRequestRatio: { cpu: "500m" } },
      'spec.limits[0].maxLimitRequestRatio[cpu]: Invalid value: "500m": ratio 500m is less than 1',
    ],
    [
      "claims without storage",
      { type: "PersistentVolumeClaim", max: { cpu: "1" } },
      "spec.limits[0].limits: Required value: either minimum or maximum storage value is required, but neither was provided",
    ],
    [
      "a resource that containers do not have",
      { type: "Container", max: { storage: "1" } },
      'spec.limits[0].max[storage]: Invalid value: "storage": must be a standard resource for containers',
    ],
  ])("must not have %s", (_, item, error) => expect(errorsOf(item)).toContain(error));

  it("has one item per type, and defaults from its bounds", () => {
    expect(errorsOf({ type: "Pod" }, { type: "Pod" })).toEqual(['spec.limits[1].type: Duplicate value: "Pod"']);
    const item: LimitRangeItem = { type: "Container", max: { cpu: "2" }, min: { cpu: "1", memory: "1Mi" } };
    const { spec } = applyDefaults(LIMITRANGES, { metadata: { name: "l" }, spec: { limits: [item] } });
    expect(spec.limits[0]).toMatchObject({ default: { cpu: "2" }, defaultRequest: { cpu: "2", memory: "1Mi" } });
  });
});
