import { expect, it } from "vitest";
import { canonicalHost } from "./host-name.ts";

it.each([
  ["Shop.Example.", "shop.example"],
  ["BÜCHER.test.", "xn--bcher-kva.test"],
  ["bu\u0308cher.test", "xn--bcher-kva.test"],
  ["*.bücher.test", "*.xn--bcher-kva.test"],
  ["straße.test", "xn--strae-oqa.test"],
  ["пример.рф", "xn--e1afmkfd.xn--p1ai"],
])("converts %s", (text, host) => expect(canonicalHost(text)).toBe(host));

it.each(["bücher.test:80", "ada@bücher.test", "bücher.test/a", "bü cher.test", "a.test..", "."])(
  "turns %s into no valid name",
  (text) => expect(canonicalHost(text)).toBe(text),
);

it("converts no name that is too long for DNS, since Punycode takes quadratic time", () => {
  expect(canonicalHost("ü".repeat(254))).toMatch(/^xn--/);
  expect(canonicalHost("ü".repeat(255))).toBe("ü".repeat(255));
});
