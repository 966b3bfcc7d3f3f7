import type { CustomResourceDefinition, ValidatingAdmissionPolicy } from "@trireme/api";
import { expect, it } from "vitest";
import { customResourcesOf } from "../custom-resources/resources.ts";
import { withDefinitionStatus } from "../custom-resources/status.ts";
import { withTypeChecking } from "./type-checking.ts";

const policy = (resource: string, ...expressions: string[]): ValidatingAdmissionPolicy => {
  const rule = { apiGroups: ["apps", "example.com"], apiVersions: ["v1"], resources: [resource], operations: ["*"] };
  return {
    metadata: { name: "p", generation: 2 },
    spec: {
      matchConstraints: { resourceRules: [rule] },
      validations: expressions.map((expression) => ({ expression })),
    },
  } as ValidatingAdmissionPolicy;
};

it("reports fields that the kinds of a policy do not have", () => {
  const valid = "object.kind == 'Deployment' && object.spec.replicas < 5 && object.metadata.labels['a'] == 'b'";
  const checked = withTypeChecking(policy("deployments", valid, "object.spec.replicsa > 1"));
  const warning = expect.stringMatching(/^apps\/v1, Kind=Deployment: .*undefined field 'replicsa'/s);
  expect(checked.status).toEqual({
    observedGeneration: 2,
    typeChecking: { expressionWarnings: [{ fieldRef: "spec.validations[1].expression", warning }] },
  });
  expect(withTypeChecking(checked), "is checked once").toBe(checked);
});

it("checks custom resources against their schema", () => {
  const names = { plural: "as", singular: "a", kind: "A", listKind: "AList" };
  const spec = {
    group: "example.com",
    scope: "Cluster",
    names,
    versions: [{ name: "v1", served: true, storage: true }],
  };
  const given = { metadata: { name: "as.example.com" }, spec } as CustomResourceDefinition;
  const schema = { type: "object", properties: { size: { type: "integer" } } };
  const definition = withDefinitionStatus(given, [], "2026-01-01T00:00:00Z");
  const custom = customResourcesOf(
    definition,
    () => schema,
    () => expect.unreachable(),
  );
  const { status } = withTypeChecking(
    policy("as", "object.size > object.metadata.labels.size()", "object.sise > 1"),
    custom,
  );
  expect(status?.typeChecking?.expressionWarnings).toEqual([
    { fieldRef: "spec.validations[1].expression", warning: expect.stringContaining("undefined field 'sise'") },
  ]);
});

it("checks no types for wildcards", () => {
  const { status } = withTypeChecking(policy("*", "object.nothing"));
  expect(status).toEqual({ observedGeneration: 2, typeChecking: {} });
});
