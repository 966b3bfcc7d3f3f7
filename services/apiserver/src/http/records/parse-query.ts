import { dnsLabelProblems, parseLabelSelector } from "@trireme/api";
import { TriremeError } from "@trireme/base";
import { type NodeQuery, USAGE_RESOLUTIONS, type UsageGrid } from "@trireme/history";
import { integerOf } from "../../request/query.ts";

/** Bounds of a query's texts, since every node matches them against each of its pods or lines. */
const MAX_TEXT_LENGTH = 1024;
const MAX_SELECTORS = 64;
/** The end of the year 9999, after which times no longer sort as text. */
const MAX_TIME = 253_402_300_799_999;
const HOUR_MS = 3_600_000;

/** Parses the parameters of the paths for logs, post-mortems and usage. Throws BadRequest. */
export function parseQuery(parameters: URLSearchParams, limits: { default: number; max: number }): NodeQuery {
  for (const [name, value] of parameters) {
    if (value.length > MAX_TEXT_LENGTH) throw invalid(name, `must have at most ${MAX_TEXT_LENGTH} characters`);
  }
  const text = (name: string): string | undefined => parameters.get(name) || undefined;
  const time = (name: string): number | undefined => {
    const value = integerOf(parameters, name);
    if (value === undefined || (value >= 0 && value <= MAX_TIME)) return value;
    throw invalid(name, "must be a time in milliseconds since the epoch");
  };
  const namespace = text("namespace");
  if (namespace !== undefined && dnsLabelProblems(namespace).length > 0) {
    throw invalid("namespace", "must be the name of a namespace");
  }
  const labelSelector = parameters.getAll("labelSelector");
  if (labelSelector.length > MAX_SELECTORS) throw invalid("labelSelector", `must occur at most ${MAX_SELECTORS} times`);
  for (const selector of labelSelector) parseLabelSelector(selector);
  const limit = integerOf(parameters, "limit") ?? limits.default;
  if (limit < 1) throw invalid("limit", "must be positive");
  return {
    namespace,
    labelSelector,
    pod: text("pod"),
    application: text("application"),
    container: text("container"),
    include: text("include"),
    since: time("since"),
    until: time("until"),
    limit: Math.min(limit, limits.max),
  };
}

/** Returns the finest grid that reaches back to `since`, by default an hour. Omits the times that nodes do not keep. */
export function gridOf({ since, until }: Pick<NodeQuery, "since" | "until">, now: number): UsageGrid {
  const end = Math.min(until ?? now, now);
  const begin = since ?? end - HOUR_MS;
  const oldestOf = ({ stepMs, steps }: Omit<UsageGrid, "start">): number => Math.floor(now / stepMs) - steps + 1;
  const resolution = USAGE_RESOLUTIONS.find((one) => begin >= oldestOf(one) * one.stepMs) ?? USAGE_RESOLUTIONS.at(-1)!;
  const { stepMs } = resolution;
  const first = Math.max(Math.floor(begin / stepMs), oldestOf(resolution));
  return { start: first * stepMs, stepMs, steps: Math.max(0, Math.floor(end / stepMs) - first + 1) };
}

function invalid(parameter: string, reason: string): TriremeError {
  return new TriremeError("BadRequest", `${parameter}: ${reason}`);
}
