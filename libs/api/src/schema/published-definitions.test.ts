/**
 * Goal: the declarations match Kubernetes. Method: compare each message with the published OpenAPI definitions and
 * protobuf field numbers, if the folder `shared/openapi` exists beside the repository or above it, and check that the
 * declarations are consistent.
 */
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, expect, it } from "vitest";
import * as kinds from "../kinds.ts";
import type { Field, Message, Presence, Scalar } from "./message.ts";

const messages: Message[] = Object.values(kinds);
const field = (message: Message, name: string): Field<unknown, Presence> => message.fields[name]!;

interface Property {
  type?: string;
  format?: string;
  $ref?: string;
  items?: Property;
  additionalProperties?: Property;
  [extension: `x-kubernetes-${string}`]: unknown;
}
interface Definition {
  properties?: Record<string, Property>;
  required?: string[];
  "x-kubernetes-map-type"?: string;
  "x-kubernetes-group-version-kind"?: unknown[];
}
type ProtobufFields = Record<string, [number, string]>;

function publishedFolder(): string | undefined {
  for (let at = import.meta.dirname; at !== dirname(at); at = dirname(at)) {
    const candidate = join(at, "shared", "openapi");
    if (existsSync(candidate)) return candidate;
  }
  return undefined;
}

/** The definitions may be those of 1.36, which has these fields in addition to those of 1.35. */
const ADDED_LATER: ReadonlySet<string> = new Set([
  ...["ListMeta.shardInfo", "ResourceHealth.message", "VolumeMountStatus.volumeStatus"],
  ...["PodStatus.nodeAllocatableResourceClaimStatuses", "Device.nodeAllocatableResourceMappings"],
  ...["bools", "ints", "strings", "versions"].map((name) => `DeviceAttribute.${name}`),
]);
/** Messages and fields of 1.35 that 1.36 lacks. */
const REMOVED_LATER: ReadonlySet<string> = new Set(["WorkloadReference", "PodSpec.workloadRef"]);

const fieldsOf = (message: Message): string[] =>
  Object.keys(message.fields).filter((name) => !REMOVED_LATER.has(`${message.name}.${name}`));

const META = "apimachinery.pkg.apis.meta.v1";
/** Types that have their own OpenAPI definition upstream but are modeled as scalars here. */
const SPECIAL: Record<string, Scalar> = {
  [`${META}.Time`]: "time",
  [`${META}.MicroTime`]: "microTime",
  [`${META}.FieldsV1`]: "any",
  "apimachinery.pkg.runtime.RawExtension": "any",
  "apiextensions-apiserver.pkg.apis.apiextensions.v1.JSONSchemaProps": "any",
  "apimachinery.pkg.util.intstr.IntOrString": "intOrString",
  "apimachinery.pkg.api.resource.Quantity": "quantity",
};

const nameOf = (of: Scalar | Message): string => (typeof of === "string" ? of : `${of.package}.${of.name}`.slice(7));

function openApiType(property: Property): string {
  if (property.type === "array") return `list of ${openApiType(property.items!)}`;
  if (property.additionalProperties?.items?.type === "string") return "map of strings";
  if (property.additionalProperties) return `map of ${openApiType(property.additionalProperties)}`;
  if (property.$ref) {
    const name = property.$ref.replace("#/definitions/io.k8s.", "");
    return SPECIAL[name] ?? name;
  }
  if (property.type === "integer") return property.format ?? "int64";
  if (property.type === "number") return "double";
  if (property.type === "boolean") return "bool";
  if (property.type === "object") return "any";
  return property.format === "byte" ? "bytes" : "string";
}

function ownType({ definition }: Field<unknown, Presence>): string {
  return definition.shape === "one" ? nameOf(definition.of) : `${definition.shape} of ${nameOf(definition.of)}`;
}

function protobufType(type: string, inPackage: string): string {
  const [, repeated, entry, plain] = /^(?:(repeated) |map<string, )?((?<=map<string, )[^>]+)?([^>]*)>?$/.exec(type)!;
  const name = entry ?? plain!;
  const scalar = ["string", "bool", "int32", "int64", "double", "bytes"].includes(name);
  const full = name.replace(/^\./, "").startsWith("k8s.io.")
    ? name.replace(/^\.?k8s\.io\./, "")
    : `${inPackage}.${name}`;
  const resolved = scalar ? name : name.endsWith("ExtraValue") ? "strings" : (SPECIAL[full] ?? full);
  return repeated ? `list of ${resolved}` : entry ? `map of ${resolved}` : resolved;
}

function mergeRules(property: Property): object {
  const strategy = String(property["x-kubernetes-patch-strategy"] ?? "");
  const listType = property["x-kubernetes-list-type"];
  return {
    type: listType === "map" || listType === "set" ? listType : "atomic",
    keys: property["x-kubernetes-list-map-keys"] ?? [],
    patchKey: strategy.includes("merge") ? (property["x-kubernetes-patch-merge-key"] ?? "") : undefined,
    retainKeys: strategy.includes("retainKeys"),
    replace: strategy.includes("replace"),
    atomic: property["x-kubernetes-map-type"] === "atomic",
  };
}

function ownRules({ definition }: Field<unknown, Presence>): object {
  const { rule, retainKeys, replace, atomic } = definition;
  return { type: rule.type, keys: rule.keys, patchKey: rule.patchKey, retainKeys, replace, atomic };
}

describe("declarations", () => {
  it("give each field of a message a number of its own", () => {
    for (const message of messages) {
      const own = Object.values(message.fields).filter(
        (f) => f.definition.embedded === undefined && f.definition.number !== 0,
      );
      const embedded = new Set(
        Object.values(message.fields)
          .map((f) => f.definition.embedded?.number)
          .filter(Boolean),
      );
      const numbers = [...own.map((f) => f.definition.number), ...embedded];
      expect(new Set(numbers).size, message.name).toBe(numbers.length);
    }
  });

  it("merge lists by fields that their elements have", () => {
    for (const message of messages) {
      for (const [name, { definition }] of Object.entries(message.fields)) {
        const { keys, patchKey } = definition.rule;
        for (const key of [...keys, ...(patchKey ? [patchKey] : [])]) {
          expect(
            typeof definition.of === "string" ? {} : definition.of.fields,
            `${message.name}.${name}`,
          ).toHaveProperty(key);
        }
      }
    }
  });
});

const folder = publishedFolder();
if (folder !== undefined) {
  const read = (file: string): unknown => JSON.parse(readFileSync(join(folder, file), "utf8"));
  const { definitions } = read("kubernetes-definitions.json") as { definitions: Record<string, Definition> };
  const protobuf = read("kubernetes-protobuf-fields.json") as Record<string, ProtobufFields>;
  // The metrics API is published separately.
  const core = messages.filter((m) => !m.package.startsWith("io.k8s.metrics.") && !REMOVED_LATER.has(m.name));
  // Protobuf field numbers are not published for kube-aggregator and apiextensions.
  const numbered = core.filter((m) => !/^io\.k8s\.(?:kube-aggregator|apiextensions-apiserver)\./.test(m.package));
  const published = core.filter((m) => definitions[`${m.package}.${m.name}`] !== undefined);

  describe("published definitions", () => {
    it("cover nearly everything that is declared", () => {
      // Messages that JSON inlines exist only in protobuf.
      const inline = core.filter((m) => !published.includes(m)).map((m) => m.name);
      expect(inline.toSorted()).toEqual([
        "DeviceConfiguration",
        "EphemeralContainerCommon",
        "IngressRuleValue",
        "NodeProxyOptions",
        "PersistentVolumeSource",
        // Sent only in the path or query of requests.
        "PodAttachOptions",
        "PodExecOptions",
        "PodPortForwardOptions",
        "PodProxyOptions",
        "ProbeHandler",
        "Rule",
        "ServiceProxyOptions",
        "VolumeSource",
      ]);
    });

    it.each(published.map((message) => [message.name, message] as const))("say the same of %s", (_, message) => {
      const definition = definitions[`${message.package}.${message.name}`]!;
      const properties = definition.properties ?? {};
      const declared = Object.keys(properties).filter((name) => !ADDED_LATER.has(`${message.name}.${name}`));
      expect(fieldsOf(message).toSorted()).toEqual(declared.toSorted());
      expect(message.atomic).toBe(definition["x-kubernetes-map-type"] === "atomic");
      expect(message.kind !== undefined).toBe(definition["x-kubernetes-group-version-kind"] !== undefined);
      for (const name of declared) {
        const property = properties[name]!;
        const own = field(message, name);
        expect(ownType(own), name).toBe(openApiType(property));
        expect(ownRules(own), name).toEqual(mergeRules(property));
        const required = (definition.required ?? []).includes(name);
        if (own.presence !== "always") expect(own.presence === "required", `${name} required`).toBe(required);
      }
    });
  });

  describe("published protobuf numbers", () => {
    it.each(numbered.map((message) => [message.name, message] as const))("say the same of %s", (_, message) => {
      const inPackage = message.package.slice("io.k8s.".length);
      const numbers = protobuf[`k8s.io.${inPackage}.${message.name}`];
      expect(numbers, "known to protobuf").toBeDefined();
      // Compare case-insensitively, since some names differ in case (uID vs. uid).
      const byName = new Map(Object.entries(numbers!).map(([name, [number]]) => [name.toLowerCase(), number]));
      const byNumber = new Map(
        Object.values(numbers!).map(([number, type]) => [number, protobufType(type, inPackage)]),
      );
      for (const name of fieldsOf(message)) {
        const own = field(message, name);
        const { embedded, number } = own.definition;
        if (embedded !== undefined) expect(byNumber.get(embedded.number), name).toBe(nameOf(embedded.message));
        else if (number !== 0) {
          expect(byName.get(name.toLowerCase()), name).toBe(number);
          expect(byNumber.get(number), name).toBe(ownType(own));
        }
      }
    });
  });
}
