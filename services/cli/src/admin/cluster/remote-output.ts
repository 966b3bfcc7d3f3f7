/** Converts the error output of ssh and of remote commands to problems. */
import { tryParseJson } from "@trireme/base";
import { CATALOGUE, type ErrorId } from "../../shared/errors/catalogue.ts";
import type { Problem } from "../../shared/errors/problem.ts";

/** The first line that a remote script prints. */
export const MARKER = "trireme-output";
/** Maximum number of lines quoted from other programs. The cause is usually at the end. */
const QUOTED_LINES = 8;

/** Describes why a script did not run: ssh failed, or else sudo or the login shell. */
export function connectionProblem(place: string, stderr: string, isSshError: boolean): Problem {
  const message = lastLines(stderr.split("\n")) || "the connection was closed";
  if (!isSshError) {
    const fix = "log in as root, or give this user sudo without a password: `USER ALL=(ALL) NOPASSWD: ALL` in sudoers";
    return { id: "needs-root", place, message, fix };
  }
  const fix = /Host key verification failed/.test(stderr)
    ? `verify the host key: run \`ssh ${place} true\` once`
    : /Permission denied/.test(stderr)
      ? `add your key to the machine (\`ssh-copy-id ${place}\`), or load it with ssh-add`
      : `check that \`ssh ${place} true\` works, and run this command again`;
  return { id: "ssh-failed", place, message, fix };
}

/** Separates the lines of `--progress json` from the text of other programs. */
export function remoteMessages(machine: string, stderr: string) {
  const problems: Problem[] = [];
  const warnings: string[] = [];
  const lines: string[] = [];
  for (const line of stderr.split("\n")) {
    const { type, id = "", place, cause = "", fix, message = "" } = parseEvent(line);
    if (type === undefined) lines.push(line);
    if (type === "note" && message.startsWith("warning: ")) warnings.push(`warning: ${machine}:${message.slice(8)}`);
    if (type !== "error") continue;
    // The machine may run a newer release with other ids.
    const known = Object.hasOwn(CATALOGUE, id) ? (id as ErrorId) : "remote-failed";
    problems.push({ id: known, place: place === undefined ? machine : `${machine}: ${place}`, message: cause, fix });
  }
  return { problems, warnings, text: lastLines(lines) };
}

function parseEvent(line: string): Partial<Record<string, string>> {
  // A truncated line is quoted as text.
  return line.startsWith('{"type":') ? ((tryParseJson(line) ?? {}) as Record<string, string>) : {};
}

function lastLines(lines: readonly string[]): string {
  return lines
    .map((line) => line.trim())
    .filter((line) => line !== "")
    .slice(-QUOTED_LINES)
    .join("\n");
}
