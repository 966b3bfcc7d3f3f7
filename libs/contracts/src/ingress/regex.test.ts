import { expect, it } from "vitest";
import { parsePathRegex } from "./regex.ts";

const PATHS = ["/api", "/apiv2", "/auth/x", "/foo/bar/AB1", "/u/12/a-b.c/edit", "/a/b.png", "/x'y", "/v1/x/y", "/"];

it.each([
  "/api(.*)",
  "/(api|auth)/.*",
  "/foo/bar/[A-Z0-9]{3}",
  String.raw`/u/\d+/([\w-.]+)/(?:edit|view)/?$`,
  String.raw`/.*\.(js|css|png|jpe?g|svg)$`,
  "/((?!api|auth).*)",
  "/([^/]+)/([^/]+)(/|$)(.*)",
  "/(.*?)/(.*)",
  "/x'y|/v[1-3]",
])("accepts %s and keeps its meaning", (text) => {
  const parsed = parsePathRegex(text);
  expect(parsed).toMatchObject({ source: expect.not.stringMatching(/['" #]/) });
  const matchesOf = (source: string): unknown[] =>
    PATHS.map((path) => new RegExp(`^${source}`, "i").exec(path)?.slice());
  expect(matchesOf((parsed as { source: string }).source)).toEqual(matchesOf(`(?:${text})`));
});

it.each([
  "/(a+)+b",
  "/(a|a){30}b",
  String.raw`/(a)\1`,
  "/(?<=a)b",
  "/(?-i)a",
  "/(*ACCEPT)",
  "/a)|(.*",
  "/(a",
  "/a++",
  "/a{3,2}",
  "/a{,2}",
  "/[z-a]",
  "/[^]",
  "/[[:alpha:]]",
  "/a b",
  `/${"(".repeat(17)}${")".repeat(17)}`,
  "/a\\",
])("rejects the syntax of %s", (text) => expect(parsePathRegex(text)).toContain("invalid"));

it.each([
  "/.*a.*b",
  "/a*A*b",
  "/[^/]+x?[^/]+$",
  "/(?=.*a.*b)",
  "/.*(?!.*a)b",
  `/.*${"a".repeat(100)}b`,
  `/${"(a|a)".repeat(30)}b`,
  `/${"a?".repeat(30)}${"a".repeat(30)}`,
  `/${"(|)".repeat(30)}b`,
])("rejects the cost of %s", (text) => expect(parsePathRegex(text)).toContain("backtrack"));
