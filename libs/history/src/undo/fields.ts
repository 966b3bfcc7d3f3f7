/** Compares and edits JSON by field. Lists are atomic, since custom resources declare no merge keys to a client. */
import { isRecord } from "@trireme/base";

export type Path = readonly string[];

type JsonObject = Readonly<Record<string, unknown>>;

export function fieldAt(value: unknown, path: Path): unknown {
  return path.reduce((at, key) => (isRecord(at) && Object.hasOwn(at, key) ? at[key] : undefined), value);
}

/** Returns a copy with the field set, or without the field if `value` is undefined. */
export function withField<T>(object: T, [key, ...rest]: Path, value: unknown): T {
  if (key === undefined) return value as T;
  if (value === undefined && fieldAt(object, [key, ...rest]) === undefined) return object;
  const child = withField(fieldAt(object, [key]), rest, value);
  if (child !== undefined) return { ...object, [key]: child };
  const { [key]: _, ...others } = object as JsonObject;
  return others as T;
}

export function without<T>(object: T, paths: readonly Path[]): T {
  return paths.reduce((result, path) => withField(result, path, undefined), object);
}

/** Returns `target` with the values that `source` has at the paths. */
export function withFieldsOf<T>(target: T, source: T, paths: readonly Path[]): T {
  return paths.reduce((result, path) => withField(result, path, fieldAt(source, path)), target);
}

/** Returns the paths at which two values differ. Absent labels and annotations count as empty. */
export function differences(a: unknown, b: unknown, path: Path = []): Path[] {
  const isMap = path.length === 2 && path[0] === "metadata" && ["labels", "annotations"].includes(path[1]!);
  const [left, right] = isMap ? [a ?? {}, b ?? {}] : [a, b];
  if (!isRecord(left) || !isRecord(right)) return isSame(left, right) ? [] : [path];
  const keys = new Set([...Object.keys(left), ...Object.keys(right)]);
  return [...keys].flatMap((key) => differences(fieldAt(left, [key]), fieldAt(right, [key]), [...path, key]));
}

function isSame(a: unknown, b: unknown): boolean {
  if (!Array.isArray(a) || !Array.isArray(b)) return a === b;
  return a.length === b.length && a.every((item, i) => differences(item, b[i]).length === 0);
}

/** Whether the paths are equal, or one contains the other. */
export function overlaps(a: Path, b: Path): boolean {
  return a.every((key, i) => i >= b.length || key === b[i]);
}

export function formatPaths(paths: readonly Path[]): string {
  const shown = paths.slice(0, 3).map((path) => path.join("."));
  return shown.join(", ") + (paths.length > shown.length ? ` and ${paths.length - shown.length} more` : "");
}
