/** Reads an input as edits of a sample document. Most mutations of a document's bytes only break its syntax. */
import { hash } from "node:crypto";

export interface Sample {
  readonly value: unknown;
  /** A document of the same shape, from which edits take the fields that `value` lacks. */
  readonly template?: unknown;
}

/** The first byte of an input that consists of edits. */
const MARK = 0;
const MAX_EDITS = 8;
/** Makes a quadratic regular expression a stall. */
const LONG_TEXT = 100_000;

const KEYS = ["__proto__", "constructor", "toString", "length", "", "$patch", "$retainKeys", "<<"];
const VALUES: readonly unknown[] = [
  null,
  true,
  false,
  0,
  -1,
  1.5,
  2 ** 31 - 1,
  2 ** 53,
  1e308,
  [],
  [null],
  [[]],
  [{}],
  {},
  { toString: 1 },
];
const TEXTS = [...KEYS, "\ud800", "%", "*", "/", "..", "1e999", "0-65535", "::/0", "9999-99-99T00:00:00Z", "${"];

/** Returns inputs for each sample: one without edits, and some with. */
export function editSeeds(samples: readonly Sample[]): Buffer[] {
  return samples.flatMap((_, i) =>
    [0, 12, 24].map((size) =>
      Buffer.from([MARK, i >> 8, i, ...hash("sha256", `${i} ${size}`, "buffer").subarray(0, size)]),
    ),
  );
}

/** Returns the edited sample as JSON if the input consists of edits, and otherwise the input. */
export function documentOf(data: Buffer, samples: readonly Sample[]): Buffer {
  if (data[0] !== MARK) return data;
  let at = 1;
  const byte = (): number => data[at++] ?? 0;
  const pick = <T>(choices: readonly T[]): T => choices[byte() % choices.length]!;
  const text = (): string => data.toString("utf8", at + 1, (at += 1 + (byte() % 16)));

  const replace = (value: unknown, template: unknown): unknown => {
    const old = typeof value === "string" ? value : "";
    const insert = (part: string, index = byte() % (old.length + 1)) => old.slice(0, index) + part + old.slice(index);
    return pick<() => unknown>([
      () => undefined,
      () => template,
      () => pick(VALUES),
      () => pick(TEXTS),
      () => (Array.isArray(value) ? [...value, ...value] : {}),
      () => ({ ...(isContainer(value) && value), [pick(KEYS)]: Object.values(value ?? {})[0] }),
      text,
      () => insert(text()),
      () => insert("".padEnd(byte() < 16 ? LONG_TEXT : 64, text())),
    ])();
  };
  const edit = (value: unknown, template: unknown): unknown => {
    if (!isContainer(value) || byte() % 8 === 7) return replace(value, template);
    const others = isContainer(template) ? template : {};
    const isList = Array.isArray(value);
    const key = pick(Object.keys({ ...value, ...others }).filter((name) => name !== "apiVersion")) ?? "0";
    const inner = others[key] ?? Object.values(others)[0];
    // A new object starts empty, so that it lacks the fields that code may assume.
    const added = isContainer(inner) ? (Array.isArray(inner) ? [] : {}) : inner;
    const edited = { ...value, [key]: edit(Object.hasOwn(value, key) ? value[key] : added, inner) };
    return isList ? Object.values(edited).filter((item) => item !== undefined) : edited;
  };

  const sample = samples[(byte() * 256 + byte()) % samples.length]!;
  let { value } = sample;
  for (let i = 0; i < MAX_EDITS && at < data.length; i++) value = edit(value, sample.template ?? sample.value);
  return Buffer.from(JSON.stringify(value ?? null));
}

function isContainer(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null;
}
