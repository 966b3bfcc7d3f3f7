/**
 * Transcripts are shell sessions with their expected output, in which `kubectl` is each of the tested releases in turn.
 *
 *     ## a comment
 *     $ kubectl create configmap a --from-literal=x=1
 *     configmap/a created
 *
 *     $ kubectl get pod none
 *     Error from server (NotFound): pods "none" not found
 *     [exit 1]
 *
 * Lines after a command that start with `> ` continue it. The following lines are its output, up to the next command or
 * comment. Lines that only one release prints start with its number, as in `1.32| `. {@link normalised} replaces what
 * differs between runs. With UPDATE=1 in the environment the file is rewritten, and its diff has to be reviewed.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { run } from "../process.ts";

/** One transcript step: a command, the comments that precede it, and its expected output. */
interface Step {
  readonly before: readonly string[];
  readonly typed: readonly string[];
  readonly printed: readonly string[];
}

/** A shell session that uses one kubectl release. */
export interface Session {
  readonly release: string;
  /** Working directory of the commands. */
  readonly cwd?: string;
  /** Environment variables for the commands. */
  readonly env: Readonly<Record<string, string>>;
  /** Whether the width of columns is compared. */
  readonly keepsSpaces?: boolean;
  /** Maps session-specific names to the names used in the transcript. */
  readonly names: ReadonlyMap<string, string>;
}

/** The expected and actual output of one kubectl release. */
export interface Comparison {
  readonly release: string;
  readonly expected: string;
  readonly actual: string;
  /** The first step that differs, with both outputs. Empty if there is none. */
  readonly firstDifference: string;
}

/** Command timeout. All waits in transcripts have shorter timeouts of their own. */
const COMMAND_TIMEOUT_MS = 120_000;

/** Runs a transcript in all sessions in parallel, and compares the output. */
export async function runTranscript(path: string, sessions: readonly Session[]): Promise<Comparison[]> {
  const steps = parse(readFileSync(path, "utf8"));
  const outputs = await Promise.all(sessions.map((session) => runSession(steps, session)));
  if (process.env["UPDATE"] === "1") writeFileSync(path, render(steps, sessions, outputs));
  return sessions.map(({ release }, i) => ({
    release,
    expected: format(steps, (step) => expectedOf(step, release)),
    actual: format(steps, (step) => outputs[i]!.get(step)!),
    firstDifference: firstDifference(outputs[i]!, release),
  }));
}

function firstDifference(output: ReadonlyMap<Step, readonly string[]>, release: string): string {
  for (const [step, printed] of output) {
    const [command, expected, actual] = [step.typed, expectedOf(step, release), printed].map((lines) =>
      JSON.stringify(lines.join("\n")),
    );
    if (actual !== expected) return `${command} printed ${actual} instead of ${expected}`;
  }
  return "";
}

function parse(text: string): Step[] {
  const lines = text.trimEnd().split("\n");
  const steps: Step[] = [];
  let at = 0;
  const take = (accept: (line: string) => boolean): string[] => {
    const from = at;
    while (at < lines.length && accept(lines[at]!)) at += 1;
    return lines.slice(from, at);
  };
  while (at < lines.length) {
    const before = take((line) => line === "" || line.startsWith("## "));
    const typed = [lines[at++] ?? "", ...take((line) => line.startsWith("> "))];
    const printed = take((line) => !line.startsWith("$ ") && !line.startsWith("## "));
    steps.push({ before: trimmed(before), typed, printed: trimmed(printed) });
  }
  return steps;
}

async function runSession(steps: readonly Step[], session: Session): Promise<Map<Step, readonly string[]>> {
  const printed = new Map<Step, readonly string[]>();
  for (const step of steps) {
    const command = step.typed.map((line) => line.slice(2)).join("\n");
    // `timeout` also kills the background jobs of the step.
    const { code, stdout } = await run(
      "timeout",
      ["-sKILL", `${COMMAND_TIMEOUT_MS / 1000}`, "bash", "--norc", "-c", `{ ${command}\n} 2>&1`],
      {
        cwd: session.cwd ?? process.cwd(),
        env: session.env,
        timeoutMs: 2 * COMMAND_TIMEOUT_MS,
      },
    );
    const lines = normalised(stdout, session).split("\n");
    printed.set(step, [...trimmed(lines), ...(code === 0 ? [] : [`[exit ${code}]`])]);
  }
  return printed;
}

/**
 * Replaces what differs between runs: the session's own names, addresses, ports, uids, versions, times, ages of seconds
 * and minutes (`AGE`), and generated parts of names (`HASH`, `RAND`). Columns keep their order, not their width.
 */
function normalised(text: string, { names, keepsSpaces }: Session): string {
  let out = text;
  for (const [name, called] of names) out = out.replaceAll(name, called);
  return out
    // This has to be first, since the digits may look like a generated name.
    .replaceAll(/\/tmp\/(?:LIVE|MERGED|kubectl-edit)-\d+/g, (match) => match.replace(/\d+$/, "N"))
    // The key order of a patched object depends on whether a controller or kubectl wrote it last.
    .replaceAll(/(?<=patch: Invalid value: )\{.*?\.\.\.(?=: )/g, "OBJECT")
    .replaceAll(/\b[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}\b/g, "UID")
    .replaceAll(/\b\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?(?:Z| [+-]\d{4})/g, "TIME")
    .replaceAll(/\b[A-Z][a-z]{2}, \d\d [A-Z][a-z]{2} \d{4} \d\d:\d\d:\d\d [+-]\d{4}/g, "TIME")
    .replaceAll(/\b(?:\d{1,3}\.){3}\d{1,3}\b/g, "IP")
    .replaceAll(/(?<=:)3\d{4}(?=\/)/g, "PORT")
    .replaceAll(/(?<=[rR]esource ?[vV]ersion"?: +)"?\d+"?/g, "VERSION")
    .replaceAll(/-[bcdf-hj-np-tv-z2-9]{8,10}(?=-[bcdf-hj-np-tv-z2-9]{5}\b)/g, "-HASH")
    .replaceAll(/(?<=[-=])[bcdf-hj-np-tv-z2-9]{7,10}\b/g, "HASH")
    .replaceAll(/(?<=[-/])(?=[a-z0-9]*\d|[^aeiou\d]{5}\b)[bcdf-hj-np-tv-z2-9]{5}\b/g, "RAND")
    .replaceAll(/\b(?:\d+m)?\d{1,3}s(?=\s|$|\))/gm, "AGE")
    // Match whole-minute ages such as `5m`, but not CPU quantities, which look the same.
    .replaceAll(/(?<!cpu: *|\d)\b\d{1,3}m(?=\s|$|\))/gm, "AGE")
    .replaceAll(/ +$/gm, "")
    .replaceAll(/(?<=\S) {2,}/g, keepsSpaces === true ? "$&" : "  ");
}

function expectedOf({ printed }: Step, release: string): string[] {
  return printed.flatMap((line) => {
    const own = /^(\d\.\d+)\| ?(.*)$/.exec(line);
    if (own === null) return [line];
    return own[1] === release ? [own[2]!] : [];
  });
}

function format(steps: readonly Step[], printed: (step: Step) => readonly string[]): string {
  return steps.map((step) => [...step.typed, ...printed(step), ""].join("\n")).join("\n");
}

function render(
  steps: readonly Step[],
  sessions: readonly Session[],
  outputs: readonly Map<Step, readonly string[]>[],
): string {
  const lines = steps.flatMap((step) => {
    const printed = outputs.map((output) => output.get(step)!);
    return [...step.before, ...step.typed, ...merged(sessions, printed), ""];
  });
  return lines.join("\n");
}

/**
 * Merges the output of all releases line by line. Lines that only some releases print are prefixed with the version.
 */
function merged(sessions: readonly Session[], printed: readonly (readonly string[])[]): string[] {
  const at = printed.map(() => 0);
  const out: string[] = [];
  const alone = (i: number, upTo: number): void => {
    for (; at[i]! < upTo; at[i]! += 1) out.push(`${sessions[i]!.release}| ${printed[i]![at[i]!]!}`.trimEnd());
  };
  for (const [line, text] of printed[0]!.entries()) {
    const places = printed.map((lines, i) => lines.indexOf(text, at[i]));
    if (line < at[0]! || places.includes(-1)) continue;
    for (const [i, place] of places.entries()) alone(i, place);
    out.push(text);
    for (const [i, place] of places.entries()) at[i] = place + 1;
  }
  for (const [i, lines] of printed.entries()) alone(i, lines.length);
  return out;
}

function trimmed(lines: readonly string[]): string[] {
  const last = lines.findLastIndex((line) => line !== "");
  return lines.slice(0, last + 1);
}
