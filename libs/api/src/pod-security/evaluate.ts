import { KUBERNETES_MINOR } from "@trireme/base";
import { BASELINE } from "./baseline.ts";
import type { Check, CheckPod, PodLike, Violation } from "./check.ts";
import type { LevelVersion, PodSecurityLevel } from "./policy.ts";
import { RESTRICTED } from "./restricted.ts";

const cache = new Map<string, readonly CheckPod[]>();

/** Evaluates a pod or pod template against a Pod Security level and returns the violations. */
export function podSecurityViolations(wanted: LevelVersion, pod: PodLike): Violation[] {
  return checksOf(wanted).flatMap((check) => check(pod) ?? []);
}

/** Formats violations as `reason (detail), reason (detail)`. */
export function describeViolations(violations: readonly Violation[]): string {
  return violations.map(({ reason, detail }) => `${reason} (${detail})`).join(", ");
}

function checksOf({ level, version }: LevelVersion): readonly CheckPod[] {
  if (level === "privileged") return [];
  const minor =
    version === "latest" ? KUBERNETES_MINOR : Math.min(KUBERNETES_MINOR, Number(version.slice("v1.".length)));
  const key = `${level}:${minor}`;
  const known = cache.get(key);
  if (known !== undefined) return known;
  const checks = selectChecks(level, minor);
  cache.set(key, checks);
  return checks;
}

function selectChecks(level: PodSecurityLevel, minor: number): CheckPod[] {
  const versionOf = ({ versions }: Check): CheckPod | undefined =>
    versions.findLast(({ since }) => since <= minor)?.check;
  const added = level === "restricted" ? RESTRICTED.filter((check) => versionOf(check) !== undefined) : [];
  const overridden = new Set(added.map((check) => check.overrides));
  const baseline = BASELINE.filter((check) => !overridden.has(check.id));
  return [...baseline, ...added].flatMap((check) => versionOf(check) ?? []);
}
