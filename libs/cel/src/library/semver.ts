import { type Overload, READS_TEXT, define, delayed, method } from "../check/functions.ts";
import { BOOL, INT, STRING, opaque } from "../check/types.ts";
import { EvaluationError, Opaque } from "../values/values.ts";

interface Version {
  readonly numbers: readonly [bigint, bigint, bigint];
  readonly prerelease: readonly string[];
}
type Semver = Opaque<Version>;

const SEMVER = opaque("kubernetes.Semver");
const MAX_LENGTH = 256;
const VERSION = /^(\d+)\.(\d+)\.(\d+)(?:-([\dA-Za-z-]+(?:\.[\dA-Za-z-]+)*))?(?:\+[\dA-Za-z-]+(?:\.[\dA-Za-z-]+)*)?$/;
const hasLeadingZero = (text: string): boolean => /^0\d+$/.test(text);

function versionOf(text: string, normalize: boolean): Semver | undefined {
  const match = text.length > MAX_LENGTH ? null : VERSION.exec(normalize ? normalized(text) : text);
  if (match === null) return undefined;
  const numbers = match.slice(1, 4);
  const prerelease = match[4]?.split(".") ?? [];
  if ([...numbers, ...prerelease].some(hasLeadingZero)) return undefined;
  const content: Version = { numbers: numbers.map(BigInt) as unknown as Version["numbers"], prerelease };
  return new Opaque("kubernetes.Semver", `${numbers.join(".")}-${prerelease.join(".")}`, content);
}

/** Strips the `v` prefix and leading zeros, and defaults a missing minor or patch version to 0. */
function normalized(text: string): string {
  const [numbers = "", suffix = ""] = text.replace(/^v/, "").split(/(?=[-+])(.*)/s);
  const parts = numbers.split(".").map((part) => part.replace(/^0+(?=\d)/, ""));
  return [...parts, ...["0", "0"].slice(0, Math.max(0, 3 - parts.length))].join(".") + suffix;
}

function parse(text: string, normalize: boolean): Semver {
  const version = versionOf(text, normalize);
  if (version !== undefined) return version;
  throw new EvaluationError(`Semver parse error: ${JSON.stringify(text.slice(0, 100))}`);
}

function compareIdentifiers(a: string | undefined, b: string | undefined): number {
  if (a === b) return 0;
  // The version with fewer prerelease identifiers has lower precedence.
  if (a === undefined || b === undefined) return a === undefined ? -1 : 1;
  const isNumber = /^\d+$/.test(a);
  const isOtherNumber = /^\d+$/.test(b);
  if (isNumber && isOtherNumber) return BigInt(a) < BigInt(b) ? -1 : 1;
  if (isNumber !== isOtherNumber) return isNumber ? -1 : 1;
  return a < b ? -1 : 1;
}

function compareVersions({ content: a }: Semver, { content: b }: Semver): number {
  for (const [at, number] of a.numbers.entries()) if (number !== b.numbers[at]) return number < b.numbers[at]! ? -1 : 1;
  // A release is newer than its prereleases.
  if (a.prerelease.length === 0 || b.prerelease.length === 0) {
    return Math.sign(b.prerelease.length - a.prerelease.length);
  }
  const length = Math.max(a.prerelease.length, b.prerelease.length);
  for (let at = 0; at < length; at++) {
    const order = compareIdentifiers(a.prerelease[at], b.prerelease[at]);
    if (order !== 0) return order;
  }
  return 0;
}

const COSTS = { cost: READS_TEXT.cost! };

/** The Kubernetes semver library. */
export const SEMVERS: readonly Overload[] = delayed(10, [
  define("semver", [STRING], SEMVER, ([text]) => parse(text, false), COSTS),
  define("semver", [STRING, BOOL], SEMVER, ([text, normalize]) => parse(text, normalize), COSTS),
  define("isSemver", [STRING], BOOL, ([text]) => versionOf(text, false) !== undefined, COSTS),
  define("isSemver", [STRING, BOOL], BOOL, ([text, normalize]) => versionOf(text, normalize) !== undefined, COSTS),
  method("isGreaterThan", [SEMVER, SEMVER], BOOL, ([a, b]) => compareVersions(a, b) > 0),
  method("isLessThan", [SEMVER, SEMVER], BOOL, ([a, b]) => compareVersions(a, b) < 0),
  method("compareTo", [SEMVER, SEMVER], INT, ([a, b]) => BigInt(compareVersions(a, b))),
  ...["major", "minor", "patch"].map((name, at) =>
    method(name, [SEMVER], INT, ([{ content }]: [Semver]) => content.numbers[at]!),
  ),
]);
