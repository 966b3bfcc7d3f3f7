import { expect, it } from "vitest";
import { compileTemplate } from "./json-template.ts";

const list = {
  kind: "List",
  items: [
    { name: "a", ports: [1, 2], labels: { "x.y/z": "1" } },
    { name: "b", ports: [3] },
  ],
};

it.each([
  ["kind: {.kind}{.missing}", "kind: List"],
  ["{..name}", "a b"],
  ["{.items[-1:].ports}", "[3]"],
  ['{.items[?(@.name=="a")].labels.x\\.y/z}', "1"],
  ['{range .items[*]}{.name}{range .ports[*]}:{@}{end}{"}\\n"}{end}{$.kind}', "a:1:2}\nb:3}\nList"],
])("renders %s", (template, expected) => expect(compileTemplate(template)(list)).toBe(expected));

it.each(["{.kind", "{end}", "{.items[}"])("rejects %s", (template) =>
  expect(() => compileTemplate(template)).toThrow("JSONPath"),
);
