/**
 * Goal: the protobuf codec agrees with Kubernetes on the types that differ between JSON and protobuf. Method: each
 * sample is one object that kube-apiserver 1.34.3 returned in both encodings. The objects were written directly to its
 * etcd, so they need not be valid.
 */
import { type CustomResourceDefinition, fromBase64 } from "@trireme/api";
import { describe, expect, it } from "vitest";
import { decodeProtobuf, encodeProtobuf, protobufListHead, protobufListItem } from "../index.ts";
import { readFields } from "./reader.ts";

/** Has every keyword, and every form of the keywords that have several. */
const SCHEMA = {
  id: "i",
  $schema: "s",
  $ref: "",
  description: "d",
  type: "object",
  format: "f",
  title: "t",
  maximum: 1.5,
  exclusiveMaximum: true,
  minimum: -2,
  exclusiveMinimum: true,
  multipleOf: 0.25,
  maxLength: 1,
  minLength: 2,
  maxItems: 3,
  minItems: 4,
  maxProperties: 5,
  minProperties: 6,
  pattern: "^a",
  uniqueItems: true,
  nullable: true,
  required: ["zeros", "lists"],
  default: { a: [1, null] },
  example: "e",
  enum: ["", 0, false, null, [], {}],
  allOf: [{ title: "all" }],
  oneOf: [{ title: "one" }, {}],
  anyOf: [{ title: "any" }],
  not: {},
  properties: {
    zeros: {
      default: 0,
      example: false,
      maximum: 0,
      minimum: 0,
      maxLength: 0,
      minLength: 0,
      maxItems: 0,
      minItems: 0,
      maxProperties: 0,
      minProperties: 0,
      "x-kubernetes-preserve-unknown-fields": false,
    },
    lists: { items: [{ type: "string" }, {}], additionalItems: false },
    list: { items: { type: "string" }, additionalItems: { type: "integer" } },
    open: { additionalProperties: true },
    closed: { additionalProperties: false },
    map: { additionalProperties: {} },
  },
  patternProperties: { "^x": { type: "number" } },
  dependencies: { names: ["a", "b"], schema: { required: ["c"] } },
  definitions: { d: { type: "boolean" } },
  externalDocs: { description: "d", url: "u" },
  "x-kubernetes-preserve-unknown-fields": true,
  "x-kubernetes-embedded-resource": true,
  "x-kubernetes-int-or-string": true,
  "x-kubernetes-list-map-keys": ["k"],
  "x-kubernetes-list-type": "map",
  "x-kubernetes-map-type": "atomic",
  "x-kubernetes-validations": [
    {
      rule: "true",
      message: "m",
      messageExpression: "'e'",
      reason: "FieldValueInvalid",
      fieldPath: ".a",
      optionalOldSelf: false,
    },
    { rule: "false" },
  ],
};

const DEFINITION =
  "azhzAAozChdhcGlleHRlbnNpb25zLms4cy5pby92MRIYQ3VzdG9tUmVzb3VyY2VEZWZpbml0aW9uEtYQCt0EChBvYXJzLmV4YW1wbGUuY29t" +
  "EgAaACIAKgAyBDMyMTU4AEIAigG1BAoOa3ViZS1hcGlzZXJ2ZXISBlVwZGF0ZRoXYXBpZXh0ZW5zaW9ucy5rOHMuaW8vdjEiCAi79r7ZBhAA" +
  "MghGaWVsZHNWMTrlAwriA3siZjpzdGF0dXMiOnsiZjphY2NlcHRlZE5hbWVzIjp7ImY6a2luZCI6e30sImY6bGlzdEtpbmQiOnt9LCJmOnBs" +
  "dXJhbCI6e30sImY6c2luZ3VsYXIiOnt9fSwiZjpjb25kaXRpb25zIjp7Ims6e1widHlwZVwiOlwiRXN0YWJsaXNoZWRcIn0iOnsiLiI6e30s" +
  "ImY6bGFzdFRyYW5zaXRpb25UaW1lIjp7fSwiZjptZXNzYWdlIjp7fSwiZjpyZWFzb24iOnt9LCJmOnN0YXR1cyI6e30sImY6dHlwZSI6e319" +
  "LCJrOntcInR5cGVcIjpcIk5hbWVzQWNjZXB0ZWRcIn0iOnsiLiI6e30sImY6bGFzdFRyYW5zaXRpb25UaW1lIjp7fSwiZjptZXNzYWdlIjp7" +
  "fSwiZjpyZWFzb24iOnt9LCJmOnN0YXR1cyI6e30sImY6dHlwZSI6e319LCJrOntcInR5cGVcIjpcIk5vblN0cnVjdHVyYWxTY2hlbWFcIn0i" +
  "OnsiLiI6e30sImY6bGFzdFRyYW5zaXRpb25UaW1lIjp7fSwiZjptZXNzYWdlIjp7fSwiZjpyZWFzb24iOnt9LCJmOnN0YXR1cyI6e30sImY6" +
  "dHlwZSI6e319fX19QgZzdGF0dXMSnwkKC2V4YW1wbGUuY29tGhkKBG9hcnMSA29hciIDT2FyKgdPYXJMaXN0IgpOYW1lc3BhY2VkOt4ICgJ2" +
  "MRABGAEi0QgKzggKAWkSAXMaACIBZCoGb2JqZWN0MgFmOgF0QhAKDnsiYSI6WzEsbnVsbF19SQAAAAAAAPg/UAFZAAAAAAAAAMBgAWgBcAJ6" +
  "Al5hgAEDiAEEkAEBmQEAAAAAAADQP6IBBAoCIiKiAQMKATCiAQcKBWZhbHNlogEAogEECgJbXaIBBAoCe32oAQWwAQa6AQV6ZXJvc7oBBWxp" +
  "c3RzygEhCgASACIAKgAyADoDYWxsUABgAHoAkAEAqAIAuAIAwAIA0gEhCgASACIAKgAyADoDb25lUABgAHoAkAEAqAIAuAIAwAIA0gEeCgAS" +
  "ACIAKgAyADoAUABgAHoAkAEAqAIAuAIAwAIA2gEhCgASACIAKgAyADoDYW55UABgAHoAkAEAqAIAuAIAwAIA4gEeCgASACIAKgAyADoAUABg" +
  "AHoAkAEAqAIAuAIAwAIA6gEtCgZjbG9zZWQSIwoAEgAiACoAMgA6AFAAYAB6AJABAPIBAggAqAIAuAIAwAIA6gF7CgRsaXN0EnMKABIAIgAq" +
  "ADIAOgBQAGAAegCQAQDCASYKJAoAEgAiACoGc3RyaW5nMgA6AFAAYAB6AJABAKgCALgCAMACAIoCKQgBEiUKABIAIgAqB2ludGVnZXIyADoA" +
  "UABgAHoAkAEAqAIAuAIAwAIAqAIAuAIAwAIA6gF1CgVsaXN0cxJsCgASACIAKgAyADoAUABgAHoAkAEAwgFGEiQKABIAIgAqBnN0cmluZzIA" +
  "OgBQAGAAegCQAQCoAgC4AgDAAgASHgoAEgAiACoAMgA6AFAAYAB6AJABAKgCALgCAMACAIoCAggAqAIAuAIAwAIA6gFKCgNtYXASQwoAEgAi" +
  "ACoAMgA6AFAAYAB6AJABAPIBIggBEh4KABIAIgAqADIAOgBQAGAAegCQAQCoAgC4AgDAAgCoAgC4AgDAAgDqASsKBG9wZW4SIwoAEgAiACoA" +
  "MgA6AFAAYAB6AJABAPIBAggBqAIAuAIAwAIA6gFbCgV6ZXJvcxJSCgASACIAKgAyADoAQgMKATBJAAAAAAAAAABQAFkAAAAAAAAAAGAAaABw" +
  "AHoAgAEAiAEAkAEAqAEAsAEAogIHCgVmYWxzZagCALACALgCAMACAPoBKgoCXngSJAoAEgAiACoGbnVtYmVyMgA6AFAAYAB6AJABAKgCALgC" +
  "AMACAIICDwoFbmFtZXMSBhIBYRIBYoICLgoGc2NoZW1hEiQKIgoAEgAiACoAMgA6AFAAYAB6AJABALoBAWOoAgC4AgDAAgCSAioKAWQSJQoA" +
  "EgAiACoHYm9vbGVhbjIAOgBQAGAAegCQAQCoAgC4AgDAAgCaAgYKAWQSAXWiAgUKAyJlIqgCAbACAbgCAcACAcoCAWvSAgNtYXDaAgZhdG9t" +
  "aWPiAicKBHRydWUSAW0aAydlJyIRRmllbGRWYWx1ZUludmFsaWQqAi5hMADiAg0KBWZhbHNlEgAaACoAOABKBgoETm9uZVAAGtECCkAKDU5h" +
  "bWVzQWNjZXB0ZWQSBFRydWUaCAi79r7ZBhAAIgtOb0NvbmZsaWN0cyoSbm8gY29uZmxpY3RzIGZvdW5kClkKC0VzdGFibGlzaGVkEgRUcnVl" +
  "GggIu/a+2QYQACIUSW5pdGlhbE5hbWVzQWNjZXB0ZWQqJHRoZSBpbml0aWFsIG5hbWVzIGhhdmUgYmVlbiBhY2NlcHRlZAqSAQoTTm9uU3Ry" +
  "dWN0dXJhbFNjaGVtYRIHVW5rbm93bhoICLv2vtkGEAAiD1N0cnVjdHVyYWxFcnJvcipXZmFpbGVkIHRvIGNoZWNrIHZhbGlkYXRpb24gc2No" +
  "ZW1hIGZvciB2ZXJzaW9uIHYxOiBPcGVuQVBJVjNTY2hlbWEgJ2lkJyBpcyBub3Qgc3VwcG9ydGVkEhkKBG9hcnMSA29hciIDT2FyKgdPYXJM" +
  "aXN0GgJ2MRoAIgA=";

const SAMPLES: readonly (readonly [string, string, Record<string, unknown>])[] = [
  [
    "microseconds and the epoch",
    "azhzAAofChZjb29yZGluYXRpb24uazhzLmlvL3YxEgVMZWFzZRJCCiAKAXgSABoHZGVmYXVsdCIAKgAyBDMyMTc4AEIECAAQABIeCgAaCQig" +
      "+orYBhDoByILCKD6itgGEOib7zooADoAGgAiAA==",
    {
      kind: "Lease",
      apiVersion: "coordination.k8s.io/v1",
      metadata: { name: "x", namespace: "default", resourceVersion: "3217", creationTimestamp: "1970-01-01T00:00:00Z" },
      spec: {
        holderIdentity: "",
        acquireTime: "2026-11-22T10:00:00.000001Z",
        renewTime: "2026-11-22T10:00:00.123457Z",
        leaseTransitions: 0,
        preferredHolder: "",
      },
    },
  ],
  [
    "a byte order mark and empty bytes",
    "azhzAAoPCgJ2MRIJQ29uZmlnTWFwEjkKHAoBeBIAGgdkZWZhdWx0IgAqADIEMzIxOTgAQgASCQoBYRIE77u/YhIFCgFjEgAaBQoBZBIAIAAa" +
      "ACIA",
    {
      kind: "ConfigMap",
      apiVersion: "v1",
      metadata: { name: "x", namespace: "default", resourceVersion: "3219" },
      immutable: false,
      data: { a: "\ufeffb", c: "" },
      binaryData: { d: "" },
    },
  ],
  [
    "ExtraValue",
    "azhzAAozChZjZXJ0aWZpY2F0ZXMuazhzLmlvL3YxEhlDZXJ0aWZpY2F0ZVNpZ25pbmdSZXF1ZXN0EjgKFQoBeBIAGgAiACoAMgQzMjIxOABC" +
      "ABIdCgF4EgAaADIPCgZzY29wZXMSBQoBYQoAOgNhL2IaABoAIgA=",
    {
      kind: "CertificateSigningRequest",
      apiVersion: "certificates.k8s.io/v1",
      metadata: { name: "x", resourceVersion: "3221" },
      spec: { request: "eA==", signerName: "a/b", extra: { scopes: ["a", ""] } },
      status: {},
    },
  ],
  [
    "RawExtension and FieldsV1",
    "azhzAAodCgdhcHBzL3YxEhJDb250cm9sbGVyUmV2aXNpb24SUQo7CgF4EgAaB2RlZmF1bHQiACoAMgQzMjIzOABCAIoBHAoBbRIAGgAyADoP" +
      "Cg17ImY6ZGF0YSI6e319QgASEAoOeyJhIjpbMCxudWxsXX0YABoAIgA=",
    {
      kind: "ControllerRevision",
      apiVersion: "apps/v1",
      metadata: {
        name: "x",
        namespace: "default",
        resourceVersion: "3223",
        managedFields: [{ manager: "m", fieldsV1: { "f:data": {} } }],
      },
      data: { a: [0, null] },
      revision: 0,
    },
  ],
  [
    "pointers to zero values, and a Quantity",
    "azhzAAopCg5hdXRvc2NhbGluZy92MhIXSG9yaXpvbnRhbFBvZEF1dG9zY2FsZXISdgocCgF4EgAaB2RlZmF1bHQiACoAMgQzMjI1OABCABIy" +
      "CggKAUsSAW4aABABGAEiIgoIUmVzb3VyY2UiFgoDY3B1Eg8KC1V0aWxpemF0aW9uIFAaIggAGAAgACoaCghSZXNvdXJjZSIOCgNjcHUSBxID" +
      "CgEwGAAaACIA",
    {
      kind: "HorizontalPodAutoscaler",
      apiVersion: "autoscaling/v2",
      metadata: { name: "x", namespace: "default", resourceVersion: "3225" },
      spec: {
        scaleTargetRef: { kind: "K", name: "n" },
        minReplicas: 1,
        maxReplicas: 1,
        metrics: [
          { type: "Resource", resource: { name: "cpu", target: { type: "Utilization", averageUtilization: 80 } } },
        ],
      },
      status: {
        observedGeneration: 0,
        desiredReplicas: 0,
        currentMetrics: [
          { type: "Resource", resource: { name: "cpu", current: { averageValue: "0", averageUtilization: 0 } } },
        ],
      },
    },
  ],
  [
    "zero values without omitempty",
    "azhzAAolChRzY2hlZHVsaW5nLms4cy5pby92MRINUHJpb3JpdHlDbGFzcxIzChUKAXgSABoAIgAqADIEMzIyNzgAQgAQABgAIgAqFFByZWVt" +
      "cHRMb3dlclByaW9yaXR5GgAiAA==",
    {
      kind: "PriorityClass",
      apiVersion: "scheduling.k8s.io/v1",
      metadata: { name: "x", resourceVersion: "3227" },
      value: 0,
      preemptionPolicy: "PreemptLowerPriority",
    },
  ],
  [
    "IntOrString",
    "azhzAAogCglwb2xpY3kvdjESE1BvZERpc3J1cHRpb25CdWRnZXQSPwocCgF4EgAaB2RlZmF1bHQiACoAMgQzMjI5OABCABITCgYIABAAGgAa" +
      "CQgBEAAaAzI1JRoKCAAYACAAKAAwABoAIgA=",
    {
      kind: "PodDisruptionBudget",
      apiVersion: "policy/v1",
      metadata: { name: "x", namespace: "default", resourceVersion: "3229" },
      spec: { minAvailable: 0, maxUnavailable: "25%" },
      status: { disruptionsAllowed: 0, currentHealthy: 0, desiredHealthy: 0, expectedPods: 0 },
    },
  ],
];

/** Returns the value at a path of field numbers. The path starts at the envelope. */
function valueAt(body: Uint8Array, ...path: number[]): unknown {
  const child = (bytes: unknown, number: number): unknown =>
    [...readFields(bytes as Uint8Array)].find((field) => field.number === number)?.value;
  return path.reduce(child, body.subarray(4));
}

function encodeSchema(openAPIV3Schema: object): Uint8Array {
  const definition = {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    spec: { versions: [{ schema: { openAPIV3Schema } }] },
  };
  return encodeProtobuf(definition);
}

function decodeSchema(body: Uint8Array): unknown {
  return (decodeProtobuf(body) as CustomResourceDefinition).spec.versions[0]!.schema!.openAPIV3Schema;
}

describe("the schema of a CustomResourceDefinition", () => {
  it("is decoded as Kubernetes encodes it", () => {
    expect(decodeSchema(fromBase64(DEFINITION))).toEqual(SCHEMA);
  });

  it("is encoded without loss", () => {
    expect(decodeSchema(encodeSchema(SCHEMA))).toEqual(SCHEMA);
  });

  it("sets `allows` beside a schema of additional properties, as Go does", () => {
    expect(valueAt(encodeSchema({ additionalProperties: {} }), 2, 2, 7, 4, 1, 30, 1)).toBe(1n);
  });

  it("may be nested as deeply as in JSON, but not without limit", () => {
    const nested = (levels: number): object => (levels === 0 ? {} : { items: nested(levels - 1) });
    expect(decodeSchema(encodeSchema(nested(95)))).toEqual(nested(95));
    expect(() => decodeSchema(encodeSchema(nested(101)))).toThrow("nested too deeply");
  });

  it("has no numbers that JSON lacks", () => {
    expect(() => decodeSchema(encodeSchema({ maximum: Number.NaN }))).toThrow("wrong type");
  });
});

describe("protobuf", () => {
  it.each(SAMPLES)("agrees with Kubernetes on %s", (_, protobuf, json) => {
    expect(decodeProtobuf(fromBase64(protobuf))).toEqual(json);
    expect(decodeProtobuf(encodeProtobuf(json))).toEqual(json);
  });

  it("has the window of metrics in nanoseconds", () => {
    const metrics = { apiVersion: "metrics.k8s.io/v1beta1", kind: "NodeMetrics", window: "1.5s" };
    expect(valueAt(encodeProtobuf(metrics), 2, 3, 1)).toBe(1_500_000_000n);
    expect(decodeProtobuf(encodeProtobuf(metrics))).toEqual(metrics);
  });

  it.each([
    ["v1", 1, 2],
    ["v1beta1", 2, 1],
  ])("numbers the fields of a PartialObjectMetadataList as in %s", (version, metadata, items) => {
    const apiVersion = `meta.k8s.io/${version}`;
    const object = { apiVersion, kind: "PartialObjectMetadata", metadata: { name: "a" } };
    const item = protobufListItem(object);
    const head = protobufListHead(
      { apiVersion, kind: "PartialObjectMetadataList", metadata: { resourceVersion: "7" } },
      item.length,
    );
    const list = Uint8Array.of(...head, ...item);
    expect([valueAt(list, 2, metadata, 2), valueAt(list, 2, items, 1, 1)]).toEqual(
      ["7", "a"].map((text) => new TextEncoder().encode(text)),
    );
  });

  it("has no lists of custom objects, not even empty ones", () => {
    const list = { apiVersion: "example.com/v1", kind: "OarList", metadata: {} };
    expect(() => protobufListHead(list, 0)).toThrow("accept application/json");
  });
});
