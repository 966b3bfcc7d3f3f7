import { shorten } from "./shorten.ts";

/** A field validation error. `reason` is a Kubernetes cause type. `message` is printed after the field path. */
export interface FieldError {
  readonly field: string;
  readonly reason:
    | "FieldValueRequired"
    | "FieldValueInvalid"
    | "FieldValueTypeInvalid"
    | "FieldValueDuplicate"
    | "FieldValueNotSupported"
    | "FieldValueForbidden"
    | "FieldValueTooLong"
    | "FieldValueTooMany"
    | "FieldValueNotFound";
  readonly message: string;
}

/** Maximum number of errors per object. */
const MAX_ERRORS = 100;
/** Maximum length of an error's detail text, which may include client-supplied values. */
const DETAIL_LENGTH = 1000;

/** Collects field errors, formatted like `field.Error` in Kubernetes. */
export class Problems {
  readonly list: FieldError[] = [];

  required(field: string, detail?: string): void {
    this.add(field, "FieldValueRequired", "Required value", detail);
  }

  invalid(field: string, value: unknown, detail: string): void {
    this.add(field, "FieldValueInvalid", "Invalid value", detail, value);
  }

  invalidType(field: string, value: unknown, detail: string): void {
    this.add(field, "FieldValueTypeInvalid", "Invalid value", detail, value);
  }

  notSupported(field: string, value: unknown, supported: readonly string[]): void {
    if (this.list.length >= MAX_ERRORS) return;
    const words = supported.map((item) => JSON.stringify(item)).join(", ");
    this.add(field, "FieldValueNotSupported", "Unsupported value", `supported values: ${words}`, value);
  }

  duplicate(field: string, value: unknown): void {
    this.add(field, "FieldValueDuplicate", "Duplicate value", undefined, value);
  }

  forbidden(field: string, detail: string): void {
    this.add(field, "FieldValueForbidden", "Forbidden", detail);
  }

  tooLong(field: string, limit: number): void {
    this.add(field, "FieldValueTooLong", "Too long", `may not be more than ${limit} bytes`);
  }

  tooMany(field: string, count: number, limit: number): void {
    this.add(field, "FieldValueTooMany", `Too many: ${count}`, `must have at most ${limit} items`);
  }

  notFound(field: string, value: unknown): void {
    this.add(field, "FieldValueNotFound", "Not found", undefined, value);
  }

  /** Adds an invalid-value error for each detail. */
  each(field: string, value: unknown, details: readonly string[]): void {
    for (const detail of details) this.invalid(field, value, detail);
  }

  /** Adds an error for a failed CRD validation rule, using the rule's `reason` if set. */
  violation(field: string, reason: string | undefined, detail: string, ...quoted: unknown[]): void {
    if (reason === "FieldValueRequired") this.required(field, detail);
    else if (reason === "FieldValueForbidden") this.forbidden(field, detail);
    else if (reason === "FieldValueDuplicate") this.add(field, reason, "Duplicate value", undefined, ...quoted);
    else this.add(field, "FieldValueInvalid", "Invalid value", detail, ...quoted);
  }

  /** Whether there is an error at or below `path`. */
  has(path: string): boolean {
    return this.list.some(({ field }) => field.startsWith(path) && /^(?:$|[.[])/.test(field.slice(path.length)));
  }

  /** Appends `errors`, up to the per-object limit. */
  merge(errors: readonly FieldError[]): void {
    this.list.push(...errors.slice(0, MAX_ERRORS - this.list.length));
  }

  private add(field: string, reason: FieldError["reason"], title: string, detail?: string, ...quoted: unknown[]): void {
    if (this.list.length >= MAX_ERRORS) return;
    const parts = [title, ...quoted.map(quote), ...(detail === undefined ? [] : [shorten(detail, DETAIL_LENGTH)])];
    this.list.push({ field: shorten(field), reason, message: parts.join(": ") });
  }
}

function quote(value: unknown): string {
  return shorten(JSON.stringify(value) ?? "null");
}
