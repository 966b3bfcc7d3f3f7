import { expect, it } from "vitest";
import { compilePattern } from "./pattern.ts";
import { parseUrl } from "./url.ts";

function matches(pattern: string, text: string): boolean {
  const compiled = compilePattern(pattern);
  if (typeof compiled === "string") throw new Error(compiled);
  return compiled.test(text);
}

it("matches patterns in RE2 syntax in linear time", () => {
  expect(matches("(?i)^[[:alpha:]]+$", "Ab")).toBe(true);
  expect(matches("^(a+)+$", `${"a".repeat(10_000)}!`)).toBe(false);
  expect(compilePattern("a(?=b)")).toMatch("invalid or unsupported Perl syntax");
  expect(compilePattern("a".repeat(10_000))).toBe("pattern is longer than 5000 characters");
  for (const pattern of ["a{1000}".repeat(100), `(?:${"[a-z]".repeat(100)}(b|\\d){0,2}){3,900}`]) {
    expect(compilePattern(pattern)).toBe("expression too large");
  }
  expect(matches("^([a-z0-9]{1,63}\\.){1,3}[a-z]{2,63}$", "a.example.com")).toBe(true);
});

it.each([
  ["https://user:pass@example.com:80/path?k=v#f", "https", "example.com:80", "example.com", "80", "/path", "k=v"],
  ["https://[::1]:443/", "https", "[::1]:443", "::1", "443", "/", ""],
  ["https://[::1]", "https", "[::1]", "::1", "", "", ""],
  ["/with space", "", "", "", "", "/with%20space", ""],
  ["mailto:a@example.com", "mailto", "", "", "", "", ""],
])("parses %s", (text, scheme, host, hostname, port, escapedPath, query) => {
  expect(parseUrl(text)).toEqual({ scheme, host, hostname, port, escapedPath, query });
});

it.each(["", "../relative", "example.com", "https://a:b:c/", "https://a b/", "https://[::1/", "/%zz", "/a\n"])(
  "rejects %j",
  (text) => {
    expect(parseUrl(text)).toBeUndefined();
  },
);

it("replaces matches with their groups", () => {
  const pattern = compilePattern("(a)(?P<second>b)?");
  expect(typeof pattern !== "string" && pattern.replace("-ab-a-", "${second}$1${1}0$7${x}$$")).toBe("-baa0$-aa0$-");
});
