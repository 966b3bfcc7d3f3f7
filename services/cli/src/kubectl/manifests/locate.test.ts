import { expect, it } from "vitest";
import { parseManifests } from "./parse.ts";

const TEXT = `kind: List
items:
  - apiVersion: v1
    kind: Service
    metadata:
      name: a
      labels: { a: one, a.b/c: two }
    spec:
      ports:
        - port: 1
        - port: 2
`;

it.each([
  ["metadata.labels[a.b/c]", "7:32"],
  ["metadata.labels.a.b/c", "7:32"],
  ["metadata.labels.a", "7:20"],
  ["spec.ports", "9:7"],
  ["spec.ports[1].port", "11:17"],
  ["spec.ports[1].name", "11:11"],
  ["spec.selector.app", "8:5"],
])("locates %s", (field, expected) => {
  const place = parseManifests("f", TEXT)[0]?.locate?.(field);
  expect(`${place?.line}:${place?.column}`).toBe(expected);
});

it("does not quote a Secret", () => {
  const [secret] = parseManifests("f", "{ apiVersion: v1, kind: Secret, metadata: { name: a }, stringData: { a: b } }");
  expect(secret?.locate?.("stringData.a")).toMatchObject({ line: 1, text: "" });
});

it.each([
  ["a syntax error in it", "\tb: c"],
  ["a duplicate key in it", "  a: b"],
  ["an error in the next document", "---\nkind: Service"],
])("does not quote a Secret for %s", (_, rest) => {
  const text = `apiVersion: v1\nkind: Secret\nmetadata: { name: a }\nstringData:\n  a: hunter2\n${rest}\n`;
  const place = expect.objectContaining({ text: expect.not.stringContaining("hunter2") });
  const problems = [expect.objectContaining({ place })];
  expect(() => parseManifests("f", text)).toThrow(expect.objectContaining({ problems }));
});
