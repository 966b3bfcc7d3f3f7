import { expect, it } from "vitest";
import { projectOf } from "../../../testing/project.ts";
import { convert } from "../convert.ts";

function objectsOf(keys: string) {
  const text = `{ services: { redis: { image: redis, ${keys} } }, volumes: { data: {} } }`;
  return convert(projectOf(text), { target: "trireme" }).objects.filter(({ kind = "" }) => /Claim|Set|Depl/.test(kind));
}

it("gives a cache no claim, and stops its old pod first", () => {
  const usual = objectsOf("x-trireme: { cache: false }").map(({ kind }) => kind);
  expect(new Set(usual)).toEqual(new Set(["PersistentVolumeClaim", "StatefulSet"]));
  expect(objectsOf("x-trireme: { cache: true }")).toMatchObject([
    { kind: "Deployment", spec: { strategy: { type: "Recreate" } } },
  ]);
});

it.each([
  ["volumes: [data:/data], x-trireme: { cache: true }", "writes a volume"],
  ["volumes: [/data], x-trireme: { cache: true }", "writes a volume"],
  ["x-trireme: { cache: true, kind: StatefulSet }", "waits for its node"],
])("refuses a cache with %s", (keys, message) => {
  expect(() => objectsOf(keys)).toThrow(message);
});
