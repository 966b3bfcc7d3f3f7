import { expect, it } from "vitest";
import { fileEntry, withFolders } from "./pack.ts";

it("lists each folder once, before its files", () => {
  const entries = withFolders(["a/b/1", "a/2", "a/b/3"].map((path) => fileEntry(path, "")));
  expect(entries.map(({ path }) => path)).toEqual(["a", "a/b", "a/b/1", "a/2", "a/b/3"]);
});
