import { expect, it } from "vitest";
import { hostPath } from "./host-path.ts";

const TYPES = ["Directory", "DirectoryOrCreate", "File", "FileOrCreate", "Socket", "CharDevice", "BlockDevice", ""];

it.each([
  [import.meta.dirname, ["Directory", "DirectoryOrCreate", ""]],
  [import.meta.filename, ["File", "FileOrCreate", ""]],
  ["/dev/null", ["CharDevice", ""]],
])("accepts an existing path only for the types that it has: %#", async (path, expected) => {
  const results = await Promise.allSettled(TYPES.map((type) => hostPath(path, type)));
  expect(TYPES.filter((_, index) => results[index]!.status === "fulfilled")).toEqual(expected);
});
