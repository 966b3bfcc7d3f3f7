import { expect, test } from "vitest";
import { projectOf } from "../../testing/project.ts";
import { convert } from "../index.ts";

const buildOf = (build: string, rest = "") =>
  convert(projectOf(`services: { web: { build: ${build} } }\n${rest}`), { target: "trireme" }).builds[0];

test.each([
  ["-v:/", "/shop/-v:"],
  ["ext::sh", "/shop/ext::sh"],
  ["https://example.com/a.git", "https://example.com/a.git"],
])("the build context %s is no option or helper of the builder", (context, expected) => {
  expect(buildOf(JSON.stringify(context))?.context).toBe(expected);
});

test("a build secret cannot add fields to its option", () => {
  const build = '{ secrets: [{ source: s, target: "x,src=/etc/shadow" }] }';
  expect(() => buildOf(build, "secrets: { s: { environment: S } }")).toThrow("contains a comma");
});

test("a Dockerfile that a builder would preprocess on the caller's machine is rejected", () => {
  expect(() => buildOf("{ dockerfile: Dockerfile.in }")).toThrow("cpp");
});
