import { randomBytes, randomInt } from "node:crypto";

export const MAX_INPUT_BYTES = 65_536;

export const pick = <T>(choices: readonly T[]): T => choices[randomInt(choices.length)]!;

/** Returns the input with a few random changes, which may use a part of another input, or one of the words. */
export function mutate(input: Buffer, other: Buffer, words: readonly string[]): Buffer {
  const at = randomInt(input.length + 1);
  const size = 1 + randomInt(pick([1, 4, 16, 128]));
  const part = other.subarray(randomInt(other.length + 1)).subarray(0, size);
  const wordLength = /^\w*/.exec(input.toString("latin1", at, at + 40))![0].length;
  const splice = (removed: number, added: Buffer | string): Buffer =>
    Buffer.concat([input.subarray(0, at), Buffer.from(added), input.subarray(at + removed)]);
  const output = pick([
    () => splice(size, ""),
    () => splice(1, randomBytes(1)),
    () => splice(1, Buffer.of((input[at] ?? 0) ^ (1 << randomInt(8)))),
    () => splice(size, Buffer.alloc(size, pick([0, 0x39, 0x7f, 0x80, 0xff]))),
    () => splice(0, String.fromCodePoint(randomInt(32, 127))),
    () => splice(pick([0, part.length]), part),
    () => splice(wordLength, pick(words)),
    // Repetition produces deep nesting and long lists.
    () => splice(0, Buffer.alloc(size * (randomInt(50) === 0 ? 5000 : 2), input.toString("hex", at, at + size), "hex")),
    () => Buffer.concat([input, randomBytes(size)]),
  ])().subarray(0, MAX_INPUT_BYTES);
  return randomInt(3) === 0 ? mutate(output, other, words) : output;
}
