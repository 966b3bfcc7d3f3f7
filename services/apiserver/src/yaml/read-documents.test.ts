import { inLinearTime } from "@trireme/fixtures";
import { expect, it } from "vitest";
import { readDocuments } from "./read-documents.ts";

const valueOf = (scalar: string): unknown => (readDocuments(`a: ${scalar}`)[0]!.value as { a: unknown }).a;

// The expected values match how kubectl 1.34 parses these scalars.
it.each<[number | string | boolean | null, string]>([
  ["08:30", "08:30"],
  ["12:30:45", "12:30:45"],
  ["190:20:30.15", "190:20:30.15"],
  ["2001-01-01", "2001-01-01"],
  ["2001-12-14t21:59:43.10-05:00", "2001-12-14t21:59:43.10-05:00"],
  [256, "0o400|0400|256|+256|2_5_6|0x100|0X1_00|0b100000000"],
  [-15, "-017|-0o17|-0xF|-15.0"],
  [15, "0O17|0o1_7|0xf|15.|1.5e1|1.5e+1|1.5E1"],
  [899, "0899"],
  [7, "007|0_7"],
  [0, "0|00|-0|0.|0.0"],
  [0.5, ".5|+.5|0.50|5e-1"],
  [1e26, "99999999999999999999999999|100000000000000000000000000"],
  ["0o8", "0o8"],
  ["0b12", "0b12"],
  ["0x", "0x"],
  ["1e400", "1e400"],
  ["1,000", "1,000"],
  ["_1", "_1"],
  ["--1", "--1"],
  [".e5", ".e5"],
  [true, "y|Y|yes|Yes|YES|on|On|ON|true|True|TRUE|!!bool yes"],
  [false, "n|N|no|No|NO|off|Off|OFF|false|False|FALSE"],
  ["tRue", "tRue"],
  [null, "~|null|Null|NULL|"],
  ["", '""'],
  ["5", '"5"|!!str 5'],
  [5, "!!int '5'|!!float 5"],
  ["hello", "!!binary aGVsbG8="],
  ["<<", "<<"],
  ["=", "="],
])("reads %j", (expected, texts) => {
  for (const text of texts.split("|")) expect(valueOf(text), text).toBe(expected);
});

it("reads keys and merges as kubectl does", () => {
  const text = "base: &base {x: 1}\nc: {<<: *base, 1: one, yes: two, 1.5: three}";
  expect(readDocuments(text)[0]!.value).toEqual({ base: { x: 1 }, c: { x: 1, 1: "one", true: "two", 1.5: "three" } });
  for (const value of [".inf", "-.INF", ".NaN"]) expect(() => valueOf(value)).toThrow("unsupported value");
});

it("uses the last value of repeated keys, and reports them", () => {
  const [document] = readDocuments("a: {x: 1}\nb:\n  c: 1\n  c: 2\na: {x: 2}");
  expect(document).toEqual({
    value: { a: { x: 2 }, b: { c: 2 } },
    repeated: ['line 4: key "c" already set in map', 'line 5: key "a" already set in map'],
  });
});

it("prefers own keys to merged ones, and earlier sources to later ones", () => {
  const text = "a: &a {x: 1, z: 1}\nb: &b {z: 2, w: 2}\nc: {x: 0, <<: [*a, *b], w: 3, __proto__: *a}";
  const { c } = readDocuments(text)[0]!.value as { c: object };
  expect(JSON.stringify(c)).toBe('{"x":0,"z":1,"w":3,"__proto__":{"x":1,"z":1}}');
});

it("expands many aliases in linear time", () => {
  const text = `a: &a x\nb: &b [${"*a,".repeat(100_000)}]\nc: *b`;
  expect(inLinearTime(() => readDocuments(text))[0]!.value).toHaveProperty("c.99999", "x");
});

it.each([
  ["an anchor that contains itself", `a: &a {${"<<: *a, k: *a, ".repeat(4000)}}`, 'anchor "a" must be complete'],
  ["an alias of an earlier document", "a: &a 1\n---\nb: *a", 'document 2: anchor "a"'],
  ["a list as a key", "? [a]\n: 1", "invalid map key"],
  ["the merge of a scalar", "<<: 1", "map merge requires map"],
  ["an error in each character of a long line", `a: 1\nb: {}${"}".repeat(200_000)}`, "at line 2, column 6"],
])("rejects %s", (_, text, message) => {
  expect(() => inLinearTime(() => readDocuments(text))).toThrow(message);
});
