import type { Int64 } from "@trireme/base";
import type { Problems } from "../values/field-error.ts";

export function inRange(path: string, value: number | undefined, min: number, max: number, problems: Problems): void {
  if (value === undefined || (value >= min && value <= max)) return;
  problems.invalid(path, value, `must be between ${min} and ${max}, inclusive`);
}

/** Validates an integer or a percentage. If `isShare` is set, the percentage must not exceed 100%. */
export function validateIntOrPercent(value: number | string, path: string, problems: Problems, isShare = true): void {
  if (typeof value === "number") notNegative(value, path, problems);
  else if (!/^\d+%$/.test(value)) {
    problems.invalid(path, value, "a valid percent string must be a numeric string followed by an ending '%'");
  } else if (isShare && Number(value.slice(0, -1)) > 100) {
    problems.invalid(path, value, "must not be greater than 100%");
  }
}

export function notNegative(value: Int64 | undefined, path: string, problems: Problems): void {
  if (value !== undefined && value < 0) problems.invalid(path, value, "must be greater than or equal to 0");
}
