import type { Problems } from "./field-error.ts";

export function inRange(path: string, value: number | undefined, min: number, max: number, problems: Problems): void {
  if (value === undefined || (value >= min && value <= max)) return;
  problems.invalid(path, value, `must be between ${min} and ${max}, inclusive`);
}
