import { execFileSync } from "node:child_process";
import { expect, it } from "vitest";
import { pack, unpack } from "./msgpack.ts";

it.each([0, 10, 61, 62, 300, 70_000])("keeps byte order marks beside %i characters", (length) => {
  const rest = "x".repeat(length);
  for (const text of [rest, `\ufeff${rest}`, `\ufeff\ufeff${rest}`, `${rest}\ufeff`]) {
    const value = { [text]: [text, undefined, rest, 0.5] };
    expect(unpack(pack(value))).toEqual(value);
    expect(Buffer.from(text).equals(unpack(pack(Buffer.from(text))) as Uint8Array)).toBe(true);
  }
});

it("loads no native module", () => {
  const program = `process.dlopen = (_, file) => console.log(file); await import("./codec.ts");`;
  expect(execFileSync(process.execPath, ["-e", program], { cwd: import.meta.dirname, encoding: "utf8" })).toBe("");
});
