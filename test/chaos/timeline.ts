/** All that the observer has seen in one round. Times are milliseconds of `performance.now()`. */
import type { Fault } from "./plan.ts";

export interface Span {
  readonly from: number;
  readonly to: number;
}

/** A write of a visitor, or to the API. */
export interface Attempt extends Span {
  /** Undefined if the write was acknowledged. */
  readonly error?: string | undefined;
}

/** The field `health` of `tri status -o json`. Declared here, so that the observer shares no code with libs/health. */
export interface Verdict {
  readonly state: string;
  readonly summary: string;
  readonly problems: readonly { id: string; summary: string; reason?: string; fix?: string }[];
}

export interface Timeline {
  readonly start: number;
  /** The operation, its repetition, and the fixes that were executed. */
  readonly commands: (Attempt & { readonly text: string })[];
  readonly faults: (Span & { readonly fault: Fault })[];
  readonly visits: Attempt[];
  readonly apiWrites: Attempt[];
  readonly verdicts: (Span & Verdict)[];
}

export function emptyTimeline(start: number): Timeline {
  return { start, commands: [], faults: [], visits: [], apiWrites: [], verdicts: [] };
}

/** Returns all that a verdict tells a person. */
export function textOf({ state, summary, problems }: Verdict): string {
  const lines = problems.map((one) => `${one.summary}: ${one.reason ?? ""} (fix: ${one.fix ?? "none"})`);
  return [`${state}: ${summary}`, ...lines].join("; ");
}
