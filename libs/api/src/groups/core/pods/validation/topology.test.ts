import { applyDefaults, validateCreate } from "@trireme/api-machinery";
import { expect, it } from "vitest";
import { PODS, type Pod, type PodSpec, withMergedLabelKeys } from "../../../../index.ts";

const pod = (spec: Partial<PodSpec>): Pod => ({
  metadata: { name: "p", namespace: "ns", labels: { hash: "1", tenant: "a" } },
  spec: { containers: [{ name: "c", image: "i" }], ...spec },
});
const apart = (term: object): Pod =>
  pod({
    affinity: {
      podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: "zone", ...term }] },
    },
  });
const spread = (...changes: object[]): Pod =>
  pod({
    topologySpreadConstraints: changes.map((change) => ({
      maxSkew: 1,
      topologyKey: "zone",
      whenUnsatisfiable: "ScheduleAnyway",
      ...change,
    })),
  });
const tooMany = Array.from({ length: 101 }, (_, i) => ({ topologyKey: `key${i}` }));

it.each([
  ["topologySpreadConstraints", spread(...tooMany)],
  [
    "requiredDuringSchedulingIgnoredDuringExecution",
    pod({ affinity: { podAffinity: { requiredDuringSchedulingIgnoredDuringExecution: tooMany } } }),
  ],
  ["topologyKey", apart({ topologyKey: "" })],
  ["topologyKey", apart({ topologyKey: "a b" })],
  ["matchLabelKeys", apart({ matchLabelKeys: ["hash"] })],
  ["matchLabelKeys[0]", apart({ labelSelector: {}, matchLabelKeys: ["hash"], mismatchLabelKeys: ["hash"] })],
  ["minDomains", spread({ minDomains: 2 })],
  ["{topologyKey, whenUnsatisfiable}", spread({}, {})],
])("rejects an invalid %s", (name, invalid) => {
  const errors = validateCreate(PODS, applyDefaults(PODS, invalid));
  expect(errors.map(({ field }) => field.split(".").at(-1))).toEqual([name]);
});

it("merges the label keys that a pod has into its selectors, once", () => {
  const keys = { matchLabelKeys: ["hash", "absent"], mismatchLabelKeys: ["tenant"] };
  const merged = withMergedLabelKeys(apart({ labelSelector: {}, ...keys }));
  const matchExpressions = [
    { key: "hash", operator: "In", values: ["1"] },
    { key: "tenant", operator: "NotIn", values: ["a"] },
  ];
  expect(merged).toEqual(apart({ labelSelector: { matchExpressions }, ...keys }));
  expect(withMergedLabelKeys(merged)).toEqual(merged);
});
