/**
 * Goal: the declarations match Kubernetes. Method: compare each message with the model that `./tri` extracts from
 * @kubernetes/client-node, and check that the declarations are consistent. The models have no protobuf numbers and no
 * merge rules, so these are compared with a record of their values.
 */
import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import * as api from "@trireme/api";
import type { Field, Message, Presence, Scalar } from "@trireme/api";
import { modelName } from "./descriptions.ts";
import { definitions } from "./gen/definitions.ts";

const messages = Object.values<unknown>(api).filter(
  (one): one is Message => typeof one === "object" && one !== null && "package" in one && "fields" in one,
);
const models = definitions();

/** Trireme's own fields. */
const NOT_IN_MODELS: ReadonlySet<string> = new Set([
  "PersistentVolumeStatus.data",
  "PersistentVolumeClaimStatus.data",
  "PersistentVolumeClaimSpec.replace",
]);

/** The type and format of each scalar in the models. */
const SCALARS: Record<Scalar, [type: string, format: string]> = {
  any: ["any", ""],
  bool: ["boolean", ""],
  bytes: ["string", "byte"],
  double: ["number", "double"],
  int32: ["number", "int32"],
  int64: ["number", "int64"],
  intOrString: ["IntOrString", "int-or-string"],
  microTime: ["V1MicroTime", "date-time-micro"],
  quantity: ["string", ""],
  string: ["string", ""],
  strings: ["Array<string>", ""],
  time: ["Date", "date-time"],
};

function modelType({ definition: { shape, of } }: Field<unknown, Presence>): object {
  const [type, format] = typeof of === "string" ? SCALARS[of] : [modelName(of, models), ""];
  return { type: { one: type, list: `Array<${type}>`, map: `{ [key: string]: ${type}; }` }[shape], format };
}

/** Returns the protobuf number and the merge rules of a field, such as `ports=6,map,keys:port+protocol,patch:port`. */
function encodingOf([name, { definition }]: [string, Field<unknown, Presence>]): string {
  const { number, embedded, rule } = definition;
  return [
    `${name}=${embedded === undefined ? "" : `${embedded.number}.`}${number}`,
    ...(rule.type === "atomic" ? [] : [rule.type]),
    ...(rule.keys.length === 0 ? [] : [`keys:${rule.keys.join("+")}`]),
    ...(rule.patchKey === undefined ? [] : [`patch:${rule.patchKey}`]),
    ...(["retainKeys", "replace", "atomic", "granular"] as const).filter((flag) => definition[flag]),
  ].join();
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

describe("published definitions", () => {
  // The metrics API is published separately, and trireme.dev not at all.
  const core = messages.filter((m) => /^io\.k8s\.(?!metrics\.)/.test(m.package));
  const published = core.filter((m) => modelName(m, models) !== undefined);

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

  it.each(published.map((message) => [message.name, message] as const))("match %s", (_, message) => {
    const model = models[modelName(message, models)!]!;
    const fields = Object.entries(message.fields).filter(
      ([name, { definition }]) => !definition.unpublished && !NOT_IN_MODELS.has(`${message.name}.${name}`),
    );
    expect(fields.map(([name]) => name).toSorted()).toEqual(Object.keys(model).toSorted());
    for (const [name, own] of fields) {
      const { isRequired, ...type } = model[name]!;
      expect(modelType(own), name).toEqual(type);
      if (own.presence !== "always") expect(own.presence === "required", `${name} required`).toBe(isRequired);
    }
  });
});

// The record was checked against Kubernetes' OpenAPI document and protobuf files. New fields need no entry.
it("protobuf numbers and merge rules keep their recorded values", () => {
  const declared = new Map(
    messages.map((message) => [
      `${message.package}.${message.name}`.replace(/^io\.k8s\.(api\.)?/, ""),
      [
        ...(message.kind === undefined ? [] : ["kind"]),
        ...(message.atomic ? ["atomic"] : []),
        ...Object.entries(message.fields).map(encodingOf),
      ],
    ]),
  );
  const record = readFileSync(new URL("published-definitions.txt", import.meta.url), "utf8");
  for (const line of record.trim().split("\n")) {
    const [name, ...recorded] = line.split(" ");
    expect(declared.get(name!), name).toEqual(expect.arrayContaining(recorded));
  }
});
