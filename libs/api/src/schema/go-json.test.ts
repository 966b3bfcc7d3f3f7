import { expect, it } from "vitest";
import { stringifyObject } from "./go-json.ts";

const long = "eA==".padStart(20_000, "A");

it.each([
  ["long values", { a: long, b: "", c: long }],
  ["a quote in a long value", { a: `${long}","b":"`, c: long }],
  ["a backslash at the end of a long value", { a: `${long}\\`, '"': long }],
  ["no data", undefined],
])("encodes a Secret with %s", (_, data) => {
  const secret = { apiVersion: "v1", kind: "Secret", metadata: { name: "a" }, data, type: "Opaque" };
  expect(JSON.parse(stringifyObject(secret))).toEqual(secret);
});
