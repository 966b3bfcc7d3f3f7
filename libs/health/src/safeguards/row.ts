import { isFuture } from "@trireme/base";
import type { Context, Finding } from "../facts.ts";

/** The alert of a safeguard. It gets the id of the row. */
export type Lapse = Omit<Finding, "id">;

/** One safeguard. Times are milliseconds since the epoch. */
export interface Row {
  /** Unique within a namespace. */
  readonly id: string;
  /** What it protects, for a person. */
  readonly subject: string;
  readonly lastSuccessAt?: number | undefined;
  readonly expiresAt?: number | undefined;
  /** Set if it is not set up. That is a choice, and raises no alert. */
  readonly isOff?: boolean;
  /** Set if it is known to fail. It takes precedence over the deadline. */
  readonly failure?: Lapse | undefined;
  /** When it lapses unless it succeeds or is renewed, whatever the cause. */
  readonly deadline?: { readonly at: number; readonly alert: Lapse };
  /** What clients show while it has no alert. */
  readonly warning?: { readonly text: string; readonly fix: string } | undefined;
}

export interface RowContext extends Context {
  /** Returns since when a row has been in force. A safeguard that has never succeeded counts from then. */
  readonly sinceOf: (id: string) => number;
}

/** Parses the time of a success. One that a wrong clock has dated in the future would postpone the deadline. */
export function pastTime(text: string | undefined, now: number): number | undefined {
  const time = Date.parse(text ?? "");
  return Number.isNaN(time) || isFuture(time, now) ? undefined : time;
}
