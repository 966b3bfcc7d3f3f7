import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { isCompressible } from "./compressible.ts";

it("distinguishes prose from random data", () => {
  expect(isCompressible(readFileSync(new URL("../../DESIGN.md", import.meta.url)))).toBe(true);
  expect(isCompressible(Buffer.from(randomBytes(100_000).toString("base64")))).toBe(false);
});
