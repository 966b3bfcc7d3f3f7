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

it("needs little memory for maps whose keys are numbers in a string", () => {
  const program = `const { pack, unpack } = await import("./msgpack.ts");
    console.log(unpack(pack(JSON.parse('[' + Array(30_000).fill('{"1023":1}') + ']'))).length);`;
  const args = ["--max-old-space-size=64", "-e", program];
  expect(execFileSync(process.execPath, args, { cwd: import.meta.dirname, encoding: "utf8" })).toBe("30000\n");
});

it.each(["", "\ufeff"])("decodes all types of values beside such a key, with the prefix %j", (prefix) => {
  const sized = [3, 20, 300, 70_000].map((length) => ({
    text: prefix + "x".repeat(length),
    list: Array.from({ length }, () => ({})),
    map: Object.fromEntries(Array.from({ length: length % 1000 }, (_, index) => [`k${index}`, index])),
  }));
  const numbers = [-1, -100, -1000, -100_000, 0.1, 2n ** 60n, -(2n ** 60n)];
  const dates = [0, 1, -1].map((time) => new Date(time));
  const value = [sized, numbers, dates, null, undefined, true, { 7: { 8: [{ "9a": false }] } }];
  expect(unpack(pack(value))).toStrictEqual(value);
  for (const length of [3, 300, 70_000]) {
    const [bytes] = unpack(pack([Buffer.alloc(length, 0xc1), { 7: prefix }])) as [Uint8Array];
    expect(Buffer.alloc(length, 0xc1).equals(bytes)).toBe(true);
  }
});

it("rejects a key that is no string", () => {
  expect(() => unpack(Uint8Array.of(0x81, 0xcd, 0x03, 0xff, 0x01))).toThrow("a key is not a string");
});

it("does not convert a peer's value to a string when it rejects the version", () => {
  const codec = createCodec("sample", () => undefined);
  expect(() => codec.decode(pack({ v: { toString: 1 } }))).toThrow("sample: unsupported version of type object");
});

it("loads no native module", () => {
  const program = `process.dlopen = (_, file) => console.log(file); await import("./codec.ts");`;
  expect(execFileSync(process.execPath, ["-e", program], { cwd: import.meta.dirname, encoding: "utf8" })).toBe("");
});
