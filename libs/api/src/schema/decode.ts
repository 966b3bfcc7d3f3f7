import { TriremeError, exactNumber, ownValue } from "@trireme/base";
import { isObject } from "../values/json.ts";
import { NumericMaps } from "../values/numeric-maps.ts";
import { shorten } from "../values/shorten.ts";
import { closest } from "../values/suggest.ts";
import type { Field, Message, Presence } from "./message.ts";
import { type KubeObject, type Resource, apiVersionOf } from "./resource.ts";
import { describeValue, readScalar } from "./scalar.ts";

/** Handling of unknown fields (`fieldValidation`). */
export type FieldValidation = "Strict" | "Warn" | "Ignore";

/** Duplicate keys found in a request body. The last value wins. */
export interface RepeatedKeys {
  /** Paths of duplicate JSON keys, such as `spec.replicas`. */
  readonly fields?: ReadonlySet<string>;
  /** Error messages for duplicate YAML keys, with line numbers. The wording matches Go's YAML decoder. */
  readonly lines?: readonly string[];
}

export interface Decoded<T> {
  readonly object: T;
  readonly warnings: readonly string[];
}

/** Maximum nesting depth, to bound recursion. Far deeper than any built-in kind. */
const MAX_DEPTH = 100;
/** Duplicate keys with longer paths are not reported. A lookup copies the path, for each value below a long key. */
const MAX_REPEATED_PATH = 1000;
/**
 * Maximum number of nested objects, list items and map entries per object, to bound processing time. A realistic object
 * reaches the store's 1.4 MB size limit first.
 */
export const MAX_ELEMENTS = 100_000;
/** A map entry counts as this many elements, since it is also a field in `managedFields`. */
const ELEMENTS_PER_ENTRY = 4;
/** Maximum number of errors in one response. */
const MAX_PROBLEMS = 20;
/** Rejected as a field name and as a map key: assigning it sets the prototype, and the storage decoder renames it. */
const FORBIDDEN_KEY = "__proto__";

/**
 * Decodes parsed JSON against a kind's schema. Returns a deep copy without unknown fields and null fields. Throws
 * BadRequest listing all type mismatches and, in `Strict` mode, unknown and duplicate fields. `Apply` mode is `Strict`
 * with the error messages of server-side apply.
 *
 * Lone surrogates become U+FFFD, as in Go. They have no UTF-8 form, so the stored object would differ from the result.
 */
export function decodeStrict<T extends KubeObject>(
  of: Resource<T> | Message,
  value: unknown,
  mode: FieldValidation | "Apply" = "Strict",
  { fields: repeated = new Set(), lines = [] }: RepeatedKeys = {},
): Decoded<T> {
  const schema = "schema" in of ? of.schema : of;
  if (!isObject(value)) {
    throw new TriremeError("BadRequest", `the body must be a ${schema.name} object, got ${describeValue(value)}`);
  }
  checkKind(schema, value);
  new NumericMaps().addAll(value);
  const decoder = new Decoder(repeated);
  const isCustom = "custom" in of && of.custom !== undefined;
  const object = isCustom ? decoder.custom(of, value) : decoder.message(schema, value, "", 0);
  if (schema.kind !== undefined) {
    object["apiVersion"] = apiVersionOf(schema.kind);
    object["kind"] = schema.kind.kind;
  }
  const what = `${schema.name} in version "${schema.kind?.version ?? "v1"}" cannot be handled as a ${schema.name}`;
  if (decoder.wrong.length > 0) {
    const list = decoder.wrong.map(({ field, message }) => `${field}: ${message}`).join("; ");
    const causes = decoder.wrong.map((w) => ({ reason: "FieldValueTypeInvalid", ...w }));
    throw new TriremeError("BadRequest", `${what}: ${list}`, { details: { causes } });
  }
  const { gated, ignored, suggested, undeclared } = decoder;
  if (mode === "Apply" && undeclared.length > 0) {
    const paths = undeclared.map((path) => `.${path}: field not declared in schema`);
    throw new TriremeError("BadRequest", `failed to create typed patch object (${what}): ${paths.join(", ")}`);
  }
  if ((mode === "Strict" || mode === "Apply") && ignored.length + lines.length > 0) {
    const inYaml = lines.length === 0 ? [] : [`yaml: unmarshal errors:\n  ${lines.join("\n  ")}`];
    const hint = suggested.size === 0 ? "" : ` (did you mean ${[...suggested].join(", ")}?)`;
    throw new TriremeError(
      "BadRequest",
      `${what}: strict decoding error: ${[...inYaml, ...ignored].join(", ")}${hint}`,
    );
  }
  return { object: object as unknown as T, warnings: [...(mode === "Warn" ? [...lines, ...ignored] : []), ...gated] };
}

function checkKind(schema: Message, value: Record<string, unknown>): void {
  if (schema.kind === undefined) return;
  const expected = { apiVersion: apiVersionOf(schema.kind), kind: schema.kind.kind };
  for (const key of ["apiVersion", "kind"] as const) {
    const given = value[key];
    // As in Kubernetes, the request path determines apiVersion and kind if the body omits them.
    if (given === undefined || given === null || given === "" || given === expected[key]) continue;
    // Clients may send meta/v1 kinds (options, Status) with the target resource's apiVersion.
    if (schema.package.endsWith("meta.v1") && key === "apiVersion") continue;
    const words = typeof given === "string" ? JSON.stringify(given) : describeValue(given);
    throw new TriremeError("BadRequest", `the ${key} in the data (${words}) is not the expected "${expected[key]}"`);
  }
}

/** As in Go, null in a list or map decodes to the zero value. Helm templates emit null for unset values. */
const ZERO_VALUES: Readonly<Record<string, unknown>> = { string: "", bytes: "", quantity: "0", strings: [] };

const isBigInt = (value: unknown): boolean => typeof value === "bigint";

class Decoder {
  readonly wrong: { field: string; message: string }[] = [];
  /** Messages for unknown and duplicate fields, in document order and in Kubernetes' wording. */
  readonly ignored: string[] = [];
  /** Warnings about fields of disabled feature gates. */
  readonly gated: string[] = [];
  /** Paths of the unknown fields. */
  readonly undeclared: string[] = [];
  /** Spelling suggestions for unknown fields. */
  readonly suggested = new Set<string>();
  private readonly repeated: ReadonlySet<string>;
  private elements = 0;

  constructor(repeated: ReadonlySet<string>) {
    this.repeated = repeated;
  }

  message(schema: Message, value: Record<string, unknown>, path: string, depth: number): Record<string, unknown> {
    this.count(1);
    const result: Record<string, unknown> = {};
    for (const key of Object.keys(value)) {
      const field = ownValue(schema.fields, key);
      const fieldPath = path === "" ? key : `${path}.${key}`;
      if (field === undefined) {
        this.unknownField(schema, key, fieldPath);
        continue;
      }
      this.checkRepeated(fieldPath);
      const given = value[key];
      if (given === null || given === undefined) continue;
      const read = this.field(field, given, fieldPath, depth + 1);
      if (read !== undefined) result[key] = read;
      const gate = field.gateOf(read);
      if (gate === undefined || this.gated.length >= MAX_PROBLEMS) continue;
      this.gated.push(
        `${shorten(fieldPath)}: ignored, not enforced by this release (feature gate ${gate} is disabled)`,
      );
    }
    return result;
  }

  /** Decodes a custom object, using the built-in schema for metadata and the CRD's schema for everything else. */
  custom(resource: Resource, value: Record<string, unknown>): Record<string, unknown> {
    const { apiVersion, kind, metadata, ...content } = value;
    const head = this.message(resource.schema, { apiVersion, kind, metadata }, "", 0);
    const body = this.anything(content, "", 0) as Record<string, unknown>;
    if (this.wrong.length > 0) return head;
    const { object, unknown } = resource.custom!.prune({ ...head, ...body } as unknown as KubeObject);
    for (const path of unknown) this.ignore(path);
    for (const path of this.repeated) if (!/^(?:apiVersion|kind|metadata)\b/.test(path)) this.checkRepeated(path);
    return object as unknown as Record<string, unknown>;
  }

  private ignore(path: string): void {
    if (this.ignored.length >= MAX_PROBLEMS) return;
    this.ignored.push(`unknown field ${JSON.stringify(shorten(path))}`);
    this.undeclared.push(shorten(path));
  }

  private count(elements: number): void {
    this.elements += elements;
    if (this.elements > MAX_ELEMENTS) throw tooManyElements();
  }

  private unknownField(schema: Message, key: string, path: string): void {
    if (key === FORBIDDEN_KEY) {
      this.report(path, "the field name is not allowed");
      return;
    }
    if (this.ignored.length >= MAX_PROBLEMS) return;
    this.ignore(path);
    const suggested = closest(key, Object.keys(schema.fields));
    if (suggested !== undefined) this.suggested.add(JSON.stringify(suggested));
  }

  private checkRepeated(path: string): void {
    if (this.repeated.size === 0 || path.length > MAX_REPEATED_PATH) return;
    if (!this.repeated.has(path) || this.ignored.length >= MAX_PROBLEMS) return;
    this.ignored.push(`duplicate field ${JSON.stringify(shorten(path))}`);
  }

  private field(field: Field<unknown, Presence>, value: unknown, path: string, depth: number): unknown {
    const { shape, of, safe } = field.definition;
    if (safe && (Array.isArray(value) ? value.some(isBigInt) : isBigInt(value))) {
      return this.report(path, `expected an integer within ±${Number.MAX_SAFE_INTEGER}`);
    }
    if (shape === "one") return this.value(of, value, path, depth);
    if (shape === "list") {
      if (!Array.isArray(value)) return this.report(path, `expected a list, got ${describeValue(value)}`);
      if (typeof of === "string") this.count(value.length);
      return value.map((item, index) => this.value(of, item, `${path}[${index}]`, depth + 1));
    }
    if (!isObject(value)) return this.report(path, `expected a map, got ${describeValue(value)}`);
    const result: Record<string, unknown> = {};
    const entries = Object.entries(value);
    this.count(entries.length * ELEMENTS_PER_ENTRY);
    for (const [key, item] of entries) {
      const itemPath = `${path}.${key}`;
      this.checkRepeated(itemPath);
      if (key === FORBIDDEN_KEY) this.report(itemPath, "the key is not allowed");
      else result[key.toWellFormed()] = this.value(of, item, itemPath, depth + 1);
    }
    return result;
  }

  private value(of: Field<unknown>["definition"]["of"], given: unknown, path: string, depth: number): unknown {
    const value = given ?? (typeof of === "string" ? (ZERO_VALUES[of] ?? null) : {});
    if (depth > MAX_DEPTH) return this.report(path, `nested deeper than ${MAX_DEPTH} levels`);
    if (of === "any") {
      if (!isObject(value)) return this.report(path, `expected an object, got ${describeValue(value)}`);
      return this.anything(value, path, depth);
    }
    if (typeof of === "string") {
      const read = readScalar(of, value);
      return "value" in read ? read.value : this.report(path, read.problem);
    }
    if (!isObject(value)) return this.report(path, `expected an object, got ${describeValue(value)}`);
    return this.message(of, value, path, depth);
  }

  private anything(value: unknown, path: string, depth: number): unknown {
    this.count(1);
    if (typeof value === "string") return value.toWellFormed();
    if (typeof value === "number") {
      return Number.isFinite(value) ? exactNumber(value) : this.report(path, "the number does not fit 64 bits");
    }
    if (typeof value !== "object" || value === null) return value;
    if (depth > MAX_DEPTH) return this.report(path, `nested deeper than ${MAX_DEPTH} levels`);
    if (Array.isArray(value)) return value.map((item, index) => this.anything(item, `${path}[${index}]`, depth + 1));
    const result: Record<string, unknown> = {};
    for (const [key, item] of Object.entries(value)) {
      const itemPath = `${path}.${key}`;
      this.checkRepeated(itemPath);
      if (key === FORBIDDEN_KEY) this.report(itemPath, "the key is not allowed");
      else result[key.toWellFormed()] = this.anything(item, itemPath, depth + 1);
    }
    return result;
  }

  private report(field: string, message: string): undefined {
    if (this.wrong.length < MAX_PROBLEMS) this.wrong.push({ field: shorten(field), message });
    return undefined;
  }
}

/** Returns the 413 error for an object that exceeds {@link MAX_ELEMENTS}. */
export function tooManyElements(): TriremeError {
  const counted = `elements (list items, and map keys that count as ${ELEMENTS_PER_ENTRY})`;
  const message = `the object has more than ${MAX_ELEMENTS} ${counted}; split it into several objects`;
  return new TriremeError("RequestEntityTooLarge", message);
}
