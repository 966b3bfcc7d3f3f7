import { type JsonObject, Problems, isObject, jsonEqual } from "@trireme/api";
import { isNumeric } from "@trireme/base";
import { compilePattern } from "@trireme/cel";
import { hasFormat } from "../rules/formats.ts";
import { type Correlation, itemCorrelation } from "./correlation.ts";
import type { JsonSchema } from "./json-schema.ts";
import { fieldSchemaOf } from "./schema-node.ts";

/**
 * Work limit for one validation, counting values visited, alternatives tried and characters scanned by patterns. At
 * this limit, validation blocks the event loop for up to 100 ms. Most maximum-size objects stay below it.
 */
const MAX_STEPS = 1_000_000;

/** Validates values against a schema's OpenAPI constraints. Error messages match Kubernetes. */
export class ValueValidator {
  private steps = 0;
  private readonly correlation: Correlation;

  constructor(correlation: Correlation) {
    this.correlation = correlation;
  }

  /** Whether validation was aborted because it exceeded the work limit. */
  get isExhausted(): boolean {
    return this.steps > MAX_STEPS;
  }

  /** Validates a value unless it is unchanged (ratcheting), so that a stricter schema does not block updates. */
  check(schema: JsonSchema, value: unknown, old: unknown, path: string, problems: Problems): void {
    if (old === undefined || !this.correlation.isUnchanged(value, old)) {
      this.checkChanged(schema, value, old, path, problems);
    }
  }

  private checkChanged(schema: JsonSchema, value: unknown, old: unknown, path: string, problems: Problems): void {
    this.steps++;
    if (this.isExhausted) return;
    if (!checkType(schema, value, path, problems) || value === null) {
      this.checkEnum(schema, value, path, problems);
      return;
    }
    this.checkJunctors(schema, value, old, path, problems);
    if (typeof value === "string") this.checkString(schema, value, path, problems);
    else if (isNumeric(value)) checkNumber(schema, value, path, problems);
    else if (Array.isArray(value)) this.checkList(schema, value, old, path, problems);
    this.checkEnum(schema, value, path, problems);
    if (isObject(value)) this.checkObject(schema, value, old, path, problems);
  }

  private checkEnum({ enum: values }: JsonSchema, value: unknown, path: string, problems: Problems): void {
    if (!values?.length) return;
    this.steps += values.length / 10;
    if (values.some((item) => jsonEqual(item, value))) return;
    const supported = values.map((item) => (typeof item === "string" ? item : JSON.stringify(item)));
    problems.notSupported(path, value, supported);
  }

  private checkString(schema: JsonSchema, text: string, path: string, problems: Problems): void {
    const { maxLength, minLength, pattern, format } = schema;
    const isLong = isNumeric(maxLength) && text.length > maxLength && codePoints(text) > maxLength;
    const isShort = isNumeric(minLength) && codePoints(text) < minLength;
    if (isLong) problems.tooLong(path, Number(maxLength));
    else if (isShort) {
      problems.invalid(path, text, `${path} in body should be at least ${minLength} chars long`);
    } else if (pattern) {
      const compiled = compilePattern(pattern);
      if (typeof compiled !== "string") this.steps += compiled.costOf(text);
      if (this.isExhausted) return;
      if (typeof compiled === "string" || !compiled.test(text)) {
        problems.invalid(path, text, `${path} in body should match '${pattern}'`);
      }
    }
    if (format && !hasFormat(format, text)) {
      problems.invalidType(path, text, `${path} in body must be of type ${format}: ${JSON.stringify(text)}`);
    }
  }

  private checkList(
    schema: JsonSchema,
    list: readonly unknown[],
    old: unknown,
    path: string,
    problems: Problems,
  ): void {
    const { items, minItems, maxItems } = schema;
    if (items) {
      const oldItem = itemCorrelation(schema, old);
      list.forEach((item, index) => this.check(items, item, oldItem(item), `${path}[${index}]`, problems));
    }
    if (isNumeric(minItems) && list.length < minItems) {
      problems.invalid(path, list.length, `${path} in body should have at least ${minItems} items`);
    }
    if (isNumeric(maxItems) && list.length > maxItems) problems.tooMany(path, list.length, Number(maxItems));
  }

  private checkObject(schema: JsonSchema, object: JsonObject, old: unknown, path: string, problems: Problems): void {
    const { minProperties, maxProperties, required } = schema;
    const keys = Object.keys(object);
    if (isNumeric(minProperties) && keys.length < minProperties) {
      problems.invalid(path, keys.length, `${path} in body should have at least ${minProperties} properties`);
    }
    if (isNumeric(maxProperties) && keys.length > maxProperties) {
      problems.tooMany(path, keys.length, Number(maxProperties));
    }
    const prefix = path === "" ? "" : `${path}.`;
    const before = isObject(old) ? old : {};
    for (const key of keys) {
      const field = fieldSchemaOf(schema, key);
      const oldValue = Object.hasOwn(before, key) ? before[key] : undefined;
      if (field !== undefined) this.check(field, object[key], oldValue, prefix + key, problems);
    }
    this.steps += (required?.length ?? 0) / 10;
    for (const key of required ?? []) if (!Object.hasOwn(object, key)) problems.required(prefix + key);
  }

  /** Checks `allOf`, `anyOf`, `oneOf` and `not`. */
  private checkJunctors(schema: JsonSchema, value: unknown, old: unknown, path: string, problems: Problems): void {
    const errorsOf = (alternative: JsonSchema): Problems => {
      const own = new Problems();
      this.checkChanged(alternative, value, old, path, own);
      // Charge extra for each error, since building one is much slower than a passing check.
      this.steps += 5 + own.list.length * 20;
      return own;
    };
    const reportClosest = (alternatives: readonly Problems[]): void => {
      problems.merge(alternatives.reduce((best, next) => (next.list.length < best.list.length ? next : best)).list);
    };
    const { anyOf, oneOf, allOf, not } = schema;
    if (anyOf?.length) {
      const errors: Problems[] = [];
      const isValid = anyOf.some((item) => errors[errors.push(errorsOf(item)) - 1]!.list.length === 0);
      if (!isValid) {
        problems.invalid(path, "", `"${path}" must validate at least one schema (anyOf)`);
        reportClosest(errors);
      }
    }
    if (oneOf?.length) {
      const errors = oneOf.map(errorsOf);
      const valid = errors.filter(({ list }) => list.length === 0).length;
      const found = valid === 0 ? "Found none valid" : `Found ${valid} valid alternatives`;
      if (valid !== 1) problems.invalid(path, "", `"${path}" must validate one and only one schema (oneOf). ${found}`);
      if (valid === 0) reportClosest(errors);
    }
    const failed = (allOf ?? []).map(errorsOf).filter(({ list }) => list.length > 0);
    for (const errors of failed) problems.merge(errors.list);
    if (failed.length > 0) {
      const none = failed.length === allOf?.length ? ". None validated" : "";
      problems.invalid(path, "", `"${path}" must validate all the schemas (allOf)${none}`);
    }
    if (not && errorsOf(not).list.length === 0) {
      problems.invalid(path, "", `"${path}" must not validate the schema (not)`);
    }
  }
}

function typeName(value: unknown): string {
  if (value === null) return "null";
  if (Array.isArray(value)) return "array";
  // Any other whole number is outside the range of an int64.
  return typeof value === "bigint" || Number.isSafeInteger(value) ? "integer" : typeof value;
}

/** Returns whether the value matches the schema's type, and reports an error if not. */
function checkType(schema: JsonSchema, value: unknown, path: string, problems: Problems): boolean {
  const expected = schema["x-kubernetes-int-or-string"] ? "integer,string" : schema.type;
  const given = typeName(value);
  if (!expected || expected.split(",").includes(given) || (given === "integer" && expected === "number")) return true;
  if (value === null && schema.nullable) return true;
  problems.invalidType(path, given, `${path} in body must be of type ${expected}: "${given}"`);
  return false;
}

function checkNumber(schema: JsonSchema, value: number | bigint, path: string, problems: Problems): void {
  const { minimum, maximum, multipleOf, type, format } = schema;
  const isInt32 = Number.isInteger(value) && Math.abs(Number(value) + 0.5) < 2 ** 31;
  const isFloat = Number.isFinite(Math.fround(Number(value)));
  if (type === "integer" ? format === "int32" && !isInt32 : format === "float" && !isFloat) {
    problems.invalid(path, value, `Checked value must be of type ${type} with format ${format} in ${path}`);
  }
  if (isNumeric(multipleOf) && !isMultiple(value, multipleOf)) {
    problems.invalid(path, value, `${path} in body should be a multiple of ${multipleOf}`);
  }
  if (isNumeric(maximum) && (schema.exclusiveMaximum ? value >= maximum : value > maximum)) {
    const words = schema.exclusiveMaximum ? "less than" : "less than or equal to";
    problems.invalid(path, value, `${path} in body should be ${words} ${maximum}`);
  }
  if (isNumeric(minimum) && (schema.exclusiveMinimum ? value <= minimum : value < minimum)) {
    const words = schema.exclusiveMinimum ? "greater than" : "greater than or equal to";
    problems.invalid(path, value, `${path} in body should be ${words} ${minimum}`);
  }
}

function isMultiple(given: number | bigint, of: number | bigint): boolean {
  const value = Number(given);
  const factor = Number(of);
  if (typeof given === "bigint" && Number.isInteger(factor)) return factor > 0 && given % BigInt(of) === 0n;
  const quotient = factor < 1 ? (1 / factor) * value : value / factor;
  return factor > 0 && Math.abs(quotient - Math.round(quotient)) < 1e-9 * Math.max(1, Math.abs(quotient));
}

function codePoints(text: string): number {
  let count = text.length;
  for (let at = 0; at < text.length; at++) {
    // A surrogate pair counts as one character.
    if ((text.charCodeAt(at) & 0xfc00) === 0xd800 && (text.charCodeAt(at + 1) & 0xfc00) === 0xdc00) count--;
  }
  return count;
}
