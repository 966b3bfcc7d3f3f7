import { expect, it } from "vitest";
import { checkPacking } from "./packing.ts";
import { readRepo } from "./repo.ts";

it("finds no packed code in the repository", () => {
  const sources = readRepo().filter(({ path }) => /\.tsx?$/.test(path));
  expect(sources.flatMap(checkPacking).map(({ path, message }) => `${path}: ${message}`)).toEqual([]);
});

it.each([
  "const [a, b] = [x, y];",
  "const [a, b] = [1, 2] as const;",
  "let [a, b]: [A, B] = [x, y];",
  "[a, b] = [x, y];",
  "use({ ...{ a, b }, c });",
  "<Row {...{ a, b }} />;",
  "use([...[a, b], c]);",
  "use(...[a, b], c);",
  "use(() => (stop(), result));",
  "use(() => void (a = 1));",
  "function f() { return void (a = 1); }",
])("detects a planted violation: %s", (text) => {
  expect(checkPacking({ path: "x.tsx", text })).toHaveLength(1);
});

it.each([
  "[a, b] = [b, a];",
  "const [first] = [...set];",
  "const [a, b] = [x, y].map(parse);",
  "use([...[a, b].map(parse), c]);",
  'run("tar", [...["--file", file], ...["-C", dir]]);',
])("allows %s", (text) => {
  expect(checkPacking({ path: "x.ts", text })).toEqual([]);
});
