import { readFileSync } from "node:fs";
import { VERSION } from "@trireme/base";
import { expect, it } from "vitest";
import { fileEntry, withFolders } from "./pack.ts";

it("lists each folder once, before its files", () => {
  const entries = withFolders(["a/b/1", "a/2", "a/b/3"].map((path) => fileEntry(path, "")));
  expect(entries.map(({ path }) => path)).toEqual(["a", "a/b", "a/b/1", "a/2", "a/b/3"]);
});

it("has the same version in the programs, the packages and the changelog", () => {
  const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");
  const { packages } = JSON.parse(read("package-lock.json")) as { packages: Record<string, { version: string }> };
  const own = Object.entries(packages).filter(([path]) => !path.includes("node_modules"));
  expect(new Set(own.map(([, { version }]) => version))).toEqual(new Set([VERSION]));
  expect(/^## (\d.*)$/m.exec(read("CHANGELOG.md"))?.[1]).toBe(VERSION);
});
