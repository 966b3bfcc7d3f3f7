import { expect, it } from "vitest";
import { parseJson } from "./json.ts";

it.each([
  ["9007199254740991", 2 ** 53 - 1],
  ["9007199254740992", 2n ** 53n],
  ["-9007199254740993", -(2n ** 53n) - 1n],
  ["9223372036854775807", 2n ** 63n - 1n],
  ["-9223372036854775808", -(2n ** 63n)],
  ["9223372036854775808", 2 ** 63],
  ["-9223372036854775809", -(2 ** 63)],
  ["0.1234567890123456", 0.123_456_789_012_345_6],
  ['"a\\\\\\":9223372036854775807,"', 'a\\":9223372036854775807,'],
])("reads %s at any offset", (text, value) => {
  for (let offset = 0; offset < 40; offset++) {
    const padding = " ".repeat(offset);
    expect(parseJson(padding + text)).toBe(value);
    expect(parseJson(`{"1":0,${padding}"a":[${text}\n,1]}`)).toEqual({ 1: 0, a: [value, 1] });
  }
});

it("writes what it has read", () => {
  const text = '{"__proto__":9223372036854775807,"k:{\\"id\\":9007199254740993}":[null,{"a":-9007199254740993}]}';
  expect(JSON.stringify(parseJson(text))).toBe(text);
});

it("reads nesting and strings that would exhaust the stack of a reviver or a pattern", () => {
  expect(parseJson(`${"[".repeat(100_000)}${2n ** 60n}${"]".repeat(100_000)}`)).toHaveLength(1);
  expect(parseJson(JSON.stringify(["\n".repeat(1_500_000), 2n ** 60n]))).toContain(2n ** 60n);
});
