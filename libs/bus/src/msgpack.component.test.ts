import { execFileSync } from "node:child_process";
import { Packr } from "msgpackr/pack";
import { expect, it } from "vitest";
import { createCodec } from "./codec.ts";
import { pack, unpack } from "./msgpack.ts";

it.each([0, 10, 61, 62, 300, 70_000])("keeps byte order marks beside %i characters", (length) => {
  const rest = "x".repeat(length);
  for (const text of [rest, `\ufeff${rest}`, `\ufeff\ufeff${rest}`, `${rest}\ufeff`]) {
    const value = { [text]: [text, undefined, rest, 0.5] };
    expect(unpack(pack(value))).toEqual(value);
    expect(Buffer.from(text).equals(unpack(pack(Buffer.from(text))) as Uint8Array)).toBe(true);
  }
});

it("rejects references, with which a small message describes a huge value", () => {
  let graph: unknown[] = [];
  for (let depth = 0; depth < 10; depth++) graph = [graph, graph];
  const message = new Packr({ useRecords: false, structuredClone: true }).pack({ v: graph });
  expect(() => unpack(message)).toThrow("unsupported extension type");
});

it("accepts no extension type other than undefined and the timestamp", () => {
  // An extension of one or two bytes, and then an empty array, which msgpackr's own extensions read as their content.
  const forms = (type: number): number[][] => [
    [0xd4, type, 0x40],
    [0xd4, type, 0x40, 0x90],
    [0xd5, type, 0x40, 0x00, 0x90],
    [0xd6, type, 0x00, 0x00, 0x00, 0x01],
    [0xd6, type, 0x00, 0x00, 0x00, 0x01, 0x90],
  ];
  const isAccepted = (bytes: number[]): boolean => {
    try {
      unpack(Uint8Array.from(bytes));
      return true;
    } catch {
      return false;
    }
  };
  const types = Array.from({ length: 256 }, (_, type) => type);
  expect(types.filter((type) => forms(type).some(isAccepted))).toEqual([0x00, 0xff]);
});

it("does not convert a peer's value to a string when it rejects the version", () => {
  const codec = createCodec("sample", () => undefined);
  expect(() => codec.decode(pack({ v: { toString: 1 } }))).toThrow("sample: unsupported version of type object");
});

it("loads no native module", () => {
  const program = `process.dlopen = (_, file) => console.log(file); await import("./codec.ts");`;
  expect(execFileSync(process.execPath, ["-e", program], { cwd: import.meta.dirname, encoding: "utf8" })).toBe("");
});
