/** Reads the Pod Security policy of a namespace from its labels. */
import { ownValue } from "@trireme/base";
import { type FieldError, Problems } from "../values/field-error.ts";

/** Pod Security levels, from least to most restrictive. */
export const POD_SECURITY_LEVELS = ["privileged", "baseline", "restricted"] as const;
export type PodSecurityLevel = (typeof POD_SECURITY_LEVELS)[number];

/** A level and the Kubernetes version that defines it: `latest` or `v1.N`. */
export interface LevelVersion {
  readonly level: PodSecurityLevel;
  readonly version: string;
}

/** `enforce` rejects pods, `audit` logs violations, `warn` returns warnings to the client. */
export const POD_SECURITY_MODES = ["enforce", "audit", "warn"] as const;
export type PodSecurityPolicy = Readonly<Record<(typeof POD_SECURITY_MODES)[number], LevelVersion>>;

const PREFIX = "pod-security.kubernetes.io/";
const VERSION = /^v1\.(?:0|[1-9][0-9]*)$/;

export function isPodSecurityLevel(text: string): text is PodSecurityLevel {
  return (POD_SECURITY_LEVELS as readonly string[]).includes(text);
}

export function isPodSecurityVersion(text: string): boolean {
  return text === "latest" || VERSION.test(text);
}

/** Formats a level as `restricted:latest`. */
export function formatLevel({ level, version }: LevelVersion): string {
  return `${level}:${version}`;
}

export function isStricter(a: PodSecurityLevel, b: PodSecurityLevel): boolean {
  return POD_SECURITY_LEVELS.indexOf(a) > POD_SECURITY_LEVELS.indexOf(b);
}

/**
 * Parses a namespace's Pod Security labels and returns the policy along with any errors. An invalid level falls back to
 * `restricted` for `enforce`, and to `privileged` for `warn` and `audit`.
 */
export function podSecurityPolicy(
  labels: Readonly<Record<string, string>> | undefined,
  defaults: PodSecurityPolicy,
): { readonly policy: PodSecurityPolicy; readonly errors: readonly FieldError[] } {
  const problems = new Problems();
  const read = (label: string): string | undefined => ownValue(labels, label);
  const of = (mode: keyof PodSecurityPolicy): LevelVersion => {
    let { level, version } = defaults[mode];
    const givenLevel = read(PREFIX + mode);
    const givenVersion = read(`${PREFIX}${mode}-version`);
    if (givenLevel !== undefined && isPodSecurityLevel(givenLevel)) level = givenLevel;
    else if (givenLevel !== undefined) {
      const message = `must be one of ${POD_SECURITY_LEVELS.join(", ")}`;
      problems.invalid(`metadata.labels[${PREFIX}${mode}]`, givenLevel, message);
      level = mode === "enforce" ? "restricted" : "privileged";
    }
    if (givenVersion !== undefined && isPodSecurityVersion(givenVersion)) version = givenVersion;
    else if (givenVersion !== undefined) {
      const message = 'must be "latest" or "v1.x"';
      problems.invalid(`metadata.labels[${PREFIX}${mode}-version]`, givenVersion, message);
      version = "latest";
    }
    return { level, version };
  };
  const enforce = of("enforce");
  const audit = of("audit");
  let warn = of("warn");
  // As in Kubernetes, `warn` defaults to the level of the `enforce` label, so that clients get warnings for workload
  // templates.
  const isExplicit = isPodSecurityLevel(read(`${PREFIX}enforce`) ?? "");
  if (isExplicit && read(`${PREFIX}warn`) === undefined && isStricter(enforce.level, warn.level)) {
    const version = read(`${PREFIX}warn-version`) === undefined ? enforce.version : warn.version;
    warn = { level: enforce.level, version };
  }
  return { policy: { enforce, audit, warn }, errors: problems.list };
}
