import { CUSTOMRESOURCEDEFINITIONS, type CustomResourceDefinition } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { applyDefaults, validateCreate } from "../index.ts";

type Change = (definition: CustomResourceDefinition) => void;

function errorsAfter(change: Change): string[] {
  const definition: CustomResourceDefinition = {
    metadata: { name: "backups.example.com" },
    spec: {
      group: "example.com",
      names: { plural: "backups", kind: "Backup" },
      scope: "Namespaced",
      versions: [{ name: "v1", served: true, storage: true, schema: { openAPIV3Schema: { type: "object" } } }],
    },
  };
  change(definition);
  const object = applyDefaults(CUSTOMRESOURCEDEFINITIONS, definition as never);
  return validateCreate(CUSTOMRESOURCEDEFINITIONS, object).map(({ field, message }) => `${field}: ${message}`);
}

const CASES: readonly (readonly [Change, expected: string])[] = [
  [
    ({ metadata }) => {
      metadata.name = "x.example.com";
    },
    'must be spec.names.plural+"."+spec.group',
  ],
  [
    ({ spec }) => {
      spec.group = "example";
    },
    "should be a domain with at least one dot",
  ],
  [
    ({ spec }) => {
      spec.group = "rbac.authorization.k8s.io";
    },
    "the group is reserved for built-in resources",
  ],
  [
    ({ spec }) => {
      spec.group = "x.k8s.io";
    },
    "metadata.annotations[api-approved.kubernetes.io]: Required value",
  ],
  [
    ({ spec }) => {
      spec.scope = "Global";
    },
    'spec.scope: Unsupported value: "Global"',
  ],
  [
    ({ spec }) => {
      spec.names.kind = "My_Kind";
    },
    "may have mixed case, but should otherwise match",
  ],
  [
    ({ spec }) => {
      spec.names.listKind = "Backup";
    },
    "kind and listKind may not be the same",
  ],
  [
    ({ spec }) => {
      spec.preserveUnknownFields = true;
    },
    "cannot set to true",
  ],
  [({ spec }) => void spec.versions.push(spec.versions[0]!), "must contain unique version names"],
  [
    ({ spec }) => {
      spec.versions[0]!.storage = false;
    },
    "must have exactly one version marked as storage version",
  ],
  [({ spec }) => void delete spec.versions[0]!.schema, "schemas are required"],
  [
    ({ spec }) => {
      spec.versions[0]!.schema = { openAPIV3Schema: { properties: {} } };
    },
    "spec.versions[0].schema.openAPIV3Schema.type: Required value",
  ],
  [
    ({ spec }) => {
      spec.versions[0]!.additionalPrinterColumns = [{ name: "A", type: "text", jsonPath: ".spec.a" }];
    },
    'additionalPrinterColumns[0].type: Unsupported value: "text"',
  ],
  [
    ({ spec }) => {
      const scale = { specReplicasPath: ".status.a", statusReplicasPath: ".status.a" };
      spec.versions[0]!.subresources = { scale };
    },
    "specReplicasPath: Invalid value",
  ],
  [
    ({ spec }) => {
      spec.versions[0]!.selectableFields = [{ jsonPath: ".metadata.name" }];
    },
    "must not point to fields in metadata",
  ],
  [
    ({ spec }) => {
      spec.conversion = { strategy: "Webhook" };
    },
    "required when strategy is set to Webhook",
  ],
];

describe("definitions", () => {
  it("are valid with the required fields", () => {
    expect(errorsAfter(() => {})).toEqual([]);
  });

  it.each(CASES)("%s are invalid: %s", (change, expected) => {
    expect(errorsAfter(change)).toContainEqual(expect.stringContaining(expected));
  });
});
