import { expect, it } from "vitest";
import { diskUsage } from "./disk-usage.ts";

it("counts the remaining files if one has vanished", async () => {
  expect(await diskUsage([import.meta.filename, `${import.meta.filename}.vanished`], "inodes")).toBe(1);
});
