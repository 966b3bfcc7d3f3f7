import { isNumeric } from "@trireme/base";
import { isBase64 } from "../values/base64.ts";
import { isQuantity, parseQuantity } from "../values/quantity.ts";
import { shorten } from "../values/shorten.ts";
import { type TimeType, canonicalTime } from "../values/time.ts";
import type { Scalar } from "./message.ts";

/** The normalized value, or the reason why it is invalid. */
export type ScalarResult = { readonly value: unknown } | { readonly problem: string };

const INT32_MAX = 2 ** 31 - 1;
/** Length limit for quoted values in errors. */
const QUOTED_LENGTH = 60;

/** Validates and normalizes a scalar JSON value. */
export function readScalar(type: Exclude<Scalar, "any">, value: unknown): ScalarResult {
  switch (type) {
    case "string":
      return typeof value === "string" ? { value: value.toWellFormed() } : expected("a string", value);
    case "bool":
      return typeof value === "boolean" ? { value } : expected("true or false", value);
    case "int32":
    case "int64":
      return readInteger(type, value);
    case "double":
      return isNumeric(value) ? { value: Number(value) } : expected("a number", value);
    case "intOrString":
      return typeof value === "string"
        ? { value: value.toWellFormed() }
        : readInteger("int32", value, "an integer or a string");
    case "quantity":
      return readQuantity(value);
    case "time":
    case "microTime":
      return readTime(type, value);
    case "bytes":
      return readBytes(value);
    case "strings":
      if (!Array.isArray(value) || value.some((item) => typeof item !== "string"))
        return expected("a list of strings", value);
      return { value: (value as string[]).map((item) => item.toWellFormed()) };
  }
}

function readInteger(type: "int32" | "int64", value: unknown, words = `an integer (${type})`): ScalarResult {
  if (!isNumeric(value) || !Number.isInteger(Number(value))) return expected(words, value);
  if (type === "int32" && (value > INT32_MAX || value < -INT32_MAX - 1)) {
    return { problem: `expected ${words}, got ${value}, which does not fit 32 bits` };
  }
  if (typeof value === "number" && !Number.isSafeInteger(value)) {
    return { problem: `expected ${words}, got ${value}, which does not fit 64 bits` };
  }
  return { value: value === 0 ? 0 : value };
}

function readTime(type: TimeType, value: unknown): ScalarResult {
  const text = typeof value === "string" ? canonicalTime(type, value) : undefined;
  if (text !== undefined) return { value: text };
  if (type === "time") return expected("a time such as 2026-01-31T10:00:00Z", value);
  return expected("a time with six fractional digits, such as 2026-01-31T10:00:00.000000Z", value);
}

function readQuantity(value: unknown): ScalarResult {
  const text = typeof value === "string" ? value.trim() : isNumeric(value) ? String(value) : "";
  if (!isQuantity(text)) {
    return expected("a quantity such as 500m or 1Gi", value);
  }
  // Normalized as in Kubernetes, so that 0.5 and 500m compare equal.
  return { value: parseQuantity(text).toString() };
}

function readBytes(value: unknown): ScalarResult {
  if (typeof value !== "string") return expected("base64 text", value);
  const compact = /[\r\n]/.test(value) ? value.replaceAll(/[\r\n]/g, "") : value;
  if (isBase64(compact)) return { value: compact };
  // The value may be a plain-text secret: never include it in the error.
  return { problem: "expected base64 text; use stringData for plain text, or encode the value" };
}

function expected(words: string, value: unknown): ScalarResult {
  return { problem: `expected ${words}, got ${describeValue(value)}` };
}

/** Describes a value in an error message: `the string "three"`, `an object`, `null`. */
export function describeValue(value: unknown): string {
  if (value === null) return "null";
  if (Array.isArray(value)) return "a list";
  switch (typeof value) {
    case "string":
      return `the string ${JSON.stringify(shorten(value, QUOTED_LENGTH))}`;
    case "number":
    case "bigint":
      return `the number ${value}`;
    case "boolean":
      return `the boolean ${value}`;
    case "object":
      return "an object";
    default:
      return typeof value;
  }
}
