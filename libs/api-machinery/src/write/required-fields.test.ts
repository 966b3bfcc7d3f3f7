/** Goal: a missing field is reported by validation, and never causes an exception. */
import { type Message, PODS, RESOURCES, decodeStrict } from "@trireme/api";
import { expect, it } from "vitest";
import { applyDefaults, validateCreate, validateUpdate, warningsFor } from "../index.ts";

/** Yields, for each message at or below `message`, the smallest object in which it is present and empty. */
function* skeletons(message: Message, skipped?: string): Generator<object> {
  yield {};
  if (message.name === skipped) return;
  for (const [name, { definition }] of Object.entries(message.fields)) {
    const { of, shape } = definition;
    if (typeof of === "string" || name === "status") continue;
    for (const inner of skeletons(of, skipped))
      yield { [name]: { one: inner, list: [inner], map: { a: inner } }[shape] };
  }
}

it.each(RESOURCES.map((resource) => [resource.kind, resource] as const))("%s with empty parts", (_, resource) => {
  const read = (body: object) => applyDefaults(resource, decodeStrict(resource, body).object);
  // All templates are validated like that of a Job.
  const skipped = ["Pod", "Job"].includes(resource.kind) ? undefined : "PodSpec";
  for (const body of skeletons(resource.schema, skipped)) {
    const object = read(body);
    expect(validateCreate(resource, object)).not.toEqual([]);
    validateUpdate(resource, object, read({}));
    if (resource === PODS) warningsFor(resource, object);
  }
});

it("reports a rule of a schema that has no expression", () => {
  const resource = RESOURCES.find(({ kind }) => kind === "CustomResourceDefinition")!;
  const openAPIV3Schema = { type: "object", "x-kubernetes-validations": [{}] };
  const object = decodeStrict(resource, { spec: { versions: [{ schema: { openAPIV3Schema } }] } }).object;
  expect(validateCreate(resource, applyDefaults(resource, object)).map(({ field }) => field)).toContain(
    "spec.versions[0].schema.openAPIV3Schema.x-kubernetes-validations[0].rule",
  );
});
