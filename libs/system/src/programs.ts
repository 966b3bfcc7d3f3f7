import {
  type ChildProcess,
  type ChildProcessByStdio,
  type SpawnOptions,
  type StdioOptions,
  spawn,
  spawnSync,
} from "node:child_process";
import { constants } from "node:os";
import { createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";
import { TriremeError } from "@trireme/base";

/** A program and its arguments. No shell interprets them. */
type Command = readonly string[];

export interface StartOptions extends SpawnOptions {
  /** Kills the program when this process ends. Linux only. */
  readonly endsWithParent?: boolean;
}

/** After `timeout` milliseconds, or when `signal` aborts, the program gets `killSignal` (by default SIGTERM). */
export interface RunOptions extends StartOptions {
  readonly input?: string | Readable | undefined;
  /** Names the program in errors. Defaults to the first three words of the command. */
  readonly name?: string;
  /** Receives each line of both outputs. The result then has no `stdout`. */
  readonly onLine?: (line: string, output: "stdout" | "stderr") => void;
  readonly onStart?: (child: ChildProcess) => void;
}

export interface ProgramResult {
  /** As in a shell, 128 plus the number of a signal that has ended the program. After a timeout, 124 instead of 0. */
  readonly code: number;
  readonly stdout: string;
  /** The last {@link MAX_STDERR} characters. */
  readonly stderr: string;
  /** Whether `stdout` lacks its end, because it exceeded {@link MAX_STDOUT}. */
  readonly isTruncated: boolean;
  readonly hasTimedOut: boolean;
}

/** In characters. The longest outputs are the JSON lists of restic and nft. */
const MAX_STDOUT = 64 * 1024 * 1024;
const MAX_STDERR = 1024 * 1024;
const MAX_REASON = 4096;

type Pipe<Stdio, Index extends number, Stream> = (Stdio extends unknown[] ? Stdio[Index] : Stdio) extends "pipe"
  ? Stream
  : null;
type Child<Stdio> = ChildProcessByStdio<Pipe<Stdio, 0, Writable>, Pipe<Stdio, 1, Readable>, Pipe<Stdio, 2, Readable>>;

/** Starts a long-lived or interactive program. The caller handles its streams, its `error` event and its exit. */
export function startProgram<const Stdio extends StdioOptions = "pipe">(
  command: Command,
  { endsWithParent, ...options }: StartOptions & { readonly stdio?: Stdio | undefined } = {},
): Child<Stdio> {
  const [program = "", ...args] = endsWithParent ? ["setpriv", "--pdeathsig", "KILL", ...command] : command;
  return spawn(program, args, options) as Child<Stdio>;
}

/** Runs a program and returns its output. Like {@link tryProgram}, but also throws {@link programError}. */
export async function runProgram(command: Command, options: RunOptions = {}): Promise<string> {
  const result = await tryProgram(command, options);
  if (result.code === 0 && !result.isTruncated) return result.stdout;
  throw programError(options.name ?? command.slice(0, 3).join(" "), result);
}

/** Returns a Timeout or an InternalError with the name of a program, its exit code and the end of its stderr. */
export function programError(name: string, { code, stderr, hasTimedOut }: ProgramResult): TriremeError {
  const end = hasTimedOut ? "timed out" : code === 0 ? "too much output" : `exit code ${code}`;
  const reason = stderr.trim().slice(-MAX_REASON);
  const message = `${name} failed: ${end}${reason && `: ${reason}`}`;
  return new TriremeError(hasTimedOut ? "Timeout" : "InternalError", message, { reason: "ProgramFailed" });
}

/**
 * Runs a program and returns its result, whatever its exit code. Throws if it cannot be started, if `input` fails, and
 * with the reason of `signal`. A killed program is awaited, so that programs that block in the kernel never add up.
 */
export async function tryProgram(command: Command, options: RunOptions = {}): Promise<ProgramResult> {
  const { input = "", onLine, onStart, signal, timeout, ...others } = options;
  signal?.throwIfAborted();
  const child: ChildProcess = startProgram(command, others);
  const { promise, resolve, reject } = Promise.withResolvers<number>();
  child.on("close", (code, endedBy) => resolve(exitCode(code, endedBy)));
  child.on("error", (cause) => {
    const message = `failed to run ${command[0]}: ${cause.message}`;
    reject(new TriremeError("InternalError", message, { cause, reason: "ProgramFailed" }));
  });

  const result = { stdout: "", stderr: "", isTruncated: false, hasTimedOut: false };
  child.stdout?.setEncoding("utf8").on("data", (text: string) => {
    result.isTruncated ||= result.stdout.length + text.length > MAX_STDOUT;
    if (!result.isTruncated && onLine === undefined) result.stdout += text;
  });
  child.stderr?.setEncoding("utf8").on("data", (text: string) => {
    result.stderr = (result.stderr + text).slice(-MAX_STDERR);
  });
  for (const name of ["stdout", "stderr"] as const) {
    if (onLine && child[name]) createInterface(child[name]).on("line", (line) => onLine(line, name));
  }
  // A program may exit without reading its input. Its exit code determines the result.
  child.stdin?.on("error", () => undefined);
  if (typeof input === "string") child.stdin?.end(input);
  else if (child.stdin) input.on("error", reject).pipe(child.stdin);

  const kill = (): void => void (child.pid && child.kill(options.killSignal));
  const expire = (): void => {
    result.hasTimedOut = true;
    kill();
    // The program's children may keep the pipes open.
    for (const output of [child.stdout, child.stderr]) output?.destroy();
  };
  const timer = timeout === undefined ? undefined : setTimeout(expire, timeout);
  signal?.addEventListener("abort", kill);
  try {
    onStart?.(child);
    const code = await promise;
    if (code !== 0) signal?.throwIfAborted();
    return { ...result, code: code === 0 && result.hasTimedOut ? 124 : code };
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener("abort", kill);
    // After a failure of `input`, the program would wait for the rest.
    kill();
  }
}

/**
 * Like {@link tryProgram}, but blocks the thread and never throws. If the program cannot be started, times out or prints
 * too much, the result has an `error`, whose message ends `stderr`.
 */
export function tryProgramSync(
  [program = "", ...args]: Command,
  options: SpawnOptions = {},
): ProgramResult & { readonly error: Error | undefined } {
  const { status, signal, stdout, stderr, error } = spawnSync(program, args, {
    ...options,
    encoding: "utf8",
    maxBuffer: MAX_STDOUT,
  });
  const errno = (error as NodeJS.ErrnoException | undefined)?.code;
  return {
    code: exitCode(status, signal) || (errno === "ETIMEDOUT" ? 124 : 0),
    stdout: stdout ?? "",
    stderr: `${stderr ?? ""}${error?.message ?? ""}`.slice(-MAX_STDERR),
    isTruncated: errno === "ENOBUFS",
    hasTimedOut: errno === "ETIMEDOUT",
    error,
  };
}

/** A program that was not started has 127, as in a shell. */
function exitCode(code: number | null, signal: NodeJS.Signals | null): number {
  return code ?? (signal === null ? 127 : 128 + constants.signals[signal]);
}
