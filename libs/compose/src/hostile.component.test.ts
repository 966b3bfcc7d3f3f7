/** Goal: a hostile file is converted or rejected with a reason. Method: findings of `tri test fuzz`, and bombs. */
import { inLinearTime } from "@trireme/fixtures";
import { expect, it } from "vitest";
import { projectOf } from "../testing/project.ts";
import { redirectByRegex } from "./convert/proxies/redirect-regex.ts";
import type { Route } from "./convert/proxies/route.ts";
import { convert } from "./index.ts";
import { dnsLabel } from "./names.ts";

const doubling = Array.from({ length: 99 }, (_, i) => `x-${i + 1}: &a${i + 1} [*a${i}, *a${i}]`).join("\n");

it.each([
  ["a mapping that merges itself", "x-a: &a {<<: *a}", "nested deeper"],
  ["a recursive alias with an empty key", '&a {"": *a}', "nested deeper"],
  ["deep lists", `x-a:\n${"- ".repeat(20_000)}a\nb: 1`, "nested deeper"],
  ["aliases that double", `x-0: &a0 [1]\n${doubling}`, "too many values"],
  ["a duplicate among many keys", `${Array.from({ length: 60_000 }, (_, i) => `x-${i}:\n`).join("")}x-0:`, "duplicate"],
  ["keys within keys", "? ".repeat(100), "a key must be text"],
  ["deep defaults", `x-a: ${"${A:-".repeat(9000)}${"}".repeat(9000)}`, "invalid interpolation"],
])("rejects %s", (_, text, message) => {
  expect(() => inLinearTime(() => convert(projectOf(text), { target: "trireme" }))).toThrow(message);
});

it("shortens a long name in linear time", () => {
  expect(inLinearTime(() => dnsLabel(`a${"$".repeat(500_000)}b`)).length).toBeLessThan(64);
});

it("resolves many aliases in linear time", () => {
  inLinearTime(() => projectOf(`x-a: &a 1\nx-b: [${"*a,".repeat(20_000)}]\nservices: {a: {image: a}}`));
});

it("rejects variables that double", () => {
  expect(() => projectOf("", { ".env": `A=a\n${"A=$A$A\n".repeat(40)}` })).toThrow("expand to more than");
});

it("does not backtrack in the expression of a redirect", () => {
  const route = { scheme: "https", host: "shop.example.com", path: "/", type: "prefix" } as Route;
  expect(inLinearTime(() => redirectByRegex(route, "(.*)*!", "/a", false))).toEqual([route]);
});

it("does not expand the ports of a range that no Service can list", () => {
  const services = Array.from({ length: 20 }, (_, i) => `  s${i}: {image: a, ports: [1000-65535], expose: [1-65535]}`);
  const { objects } = inLinearTime(() =>
    convert(projectOf(`services:\n${services.join("\n")}`), { target: "trireme" }),
  );
  expect(JSON.stringify(objects)).toContain('"targetPort":1099');
});
