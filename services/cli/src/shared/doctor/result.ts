import { plainLine } from "../colour.ts";

type Level = "ok" | "skip" | "warn" | "fail";

export interface CheckResult {
  readonly level: Level;
  readonly check: string;
  readonly message: string;
  /** Suggested fix for a warning or failure. */
  readonly remedy?: string | undefined;
  /** The fix as a line for a root shell. */
  readonly command?: string | undefined;
  /** Whether a skipped check was declined, or has nothing to check in this cluster. */
  readonly isWaived?: boolean;
}

export function ok(check: string, message: string): CheckResult {
  return { level: "ok", check, message };
}

/** Returns the result of a check that did not run. */
export function skip(check: string, reason: string): CheckResult {
  return { level: "skip", check, message: reason };
}

/** Like {@link skip}, for a check that was declined or does not apply. */
export function waive(check: string, reason: string): CheckResult {
  return { ...skip(check, reason), isWaived: true };
}

export function fail(check: string, message: string, remedy: string, command?: string): CheckResult {
  return { level: "fail", check, message, remedy, command };
}

export function warn(check: string, message: string, remedy: string, command?: string): CheckResult {
  return { level: "warn", check, message, remedy, command };
}

export function hasFailure(results: readonly CheckResult[]): boolean {
  return results.some(({ level }) => level === "fail");
}

export function formatResult({ level, check, message, remedy, command }: CheckResult): string {
  const lines = [plainLine(`${level.padEnd(5)} ${check.padEnd(28)} ${message}`)];
  if (remedy !== undefined) lines.push(`      -> ${remedy.replaceAll("\n", "\n         ")}`);
  if (command !== undefined) lines.push(`         $ ${command}`);
  return `${lines.join("\n")}\n`;
}
