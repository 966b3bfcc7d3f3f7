import { createReadStream, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { type ProgramResult, tryProgram } from "@trireme/system";
import { SSH_OPTIONS } from "../../shared/access/ssh-tunnel.ts";
import { CliError, cliError } from "../../shared/errors/problem.ts";
import type { Progress } from "../../shared/progress.ts";
import { MARKER, connectionProblem, remoteMessages } from "./remote-output.ts";

/** The exit code of ssh's own errors. */
const SSH_FAILED = 255;
/** Detects a dead machine within a minute. */
const KEEPALIVE = ["-oServerAliveInterval=10", "-oServerAliveCountMax=6"];

/**
 * The only command line that a machine receives. It becomes root and evaluates the first line of its input, so that
 * tokens appear neither in a process list nor in sudo's log. It has the same meaning in every login shell.
 */
const COMMAND =
  `sh -c '[ "$(id -u)" = 0 ] || s="sudo -n"; exec $s sh -c "$0" sh "$SSH_CONNECTION"' ` +
  `'read -r s && eval "$(echo $s | base64 -d)"'`;

/** `$1` is SSH_CONNECTION. The marker separates the output from that of the login shell's startup files. */
const PRELUDE = `set -e; cd /; echo ${MARKER}
export LC_ALL=C TRIREME_PROGRESS=json PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin`;

/** Quotes words for a POSIX shell. */
export function quote(...words: readonly string[]): string {
  return words.map((word) => `'${word.replaceAll("'", String.raw`'\''`)}'`).join(" ");
}

/** Runs scripts as root on one machine, with the system's ssh and its configuration. */
export class Remote {
  readonly destination: string;
  private readonly options: readonly string[];
  private readonly progress: Progress;
  private turn: Promise<unknown> = Promise.resolve();

  constructor(destination: string, options: readonly string[], progress: Progress) {
    this.destination = destination;
    this.options = [...SSH_OPTIONS, ...KEEPALIVE, ...options];
    this.progress = progress;
  }

  /**
   * Runs a script with a local file as its input, and returns its output. Scripts run one at a time, because sshd
   * limits the sessions of a connection. Throws the problems that the script reports, and passes on its warnings.
   */
  run(script: string, file?: string): Promise<string> {
    const result = this.turn.then(async () => this.outputOf(await this.send(script, file, process.stdin.isTTY)));
    this.turn = Promise.allSettled([result]);
    return result;
  }

  /** Opens the connection without prompts. Returns false if ssh needs an answer from the user and can get one. */
  async connect(): Promise<boolean> {
    const result = await this.send("", undefined, false);
    if (process.stdin.isTTY && /Host key verification failed|Permission denied/.test(result.stderr)) return false;
    this.outputOf(result);
    return true;
  }

  /** Returns the host that ssh connects to, or undefined if it uses a jump host or a proxy. */
  async directHost(): Promise<string | undefined> {
    const { stdout } = await this.ssh(["-G"]);
    return /^proxy(?:jump|command) (?!none\s)/m.test(stdout) ? undefined : /^hostname (\S+)/m.exec(stdout)?.[1];
  }

  /** Closes the shared connection, if there is one. */
  async close(): Promise<void> {
    await this.ssh(["-O", "exit"]);
  }

  private ssh(options: readonly string[], command: readonly string[] = [], input?: Readable): Promise<ProgramResult> {
    return tryProgram(["ssh", ...this.options, ...options, "--", this.destination, ...command], { input });
  }

  private send(script: string, file: string | undefined, mayPrompt: boolean): Promise<ProgramResult> {
    async function* input(): AsyncGenerator<Buffer | string> {
      yield `${Buffer.from(`${PRELUDE}\n${script}`).toString("base64")}\n`;
      if (file !== undefined) yield* createReadStream(file);
    }
    return this.ssh(mayPrompt ? [] : ["-oBatchMode=yes"], [COMMAND], Readable.from(input()));
  }

  private outputOf({ code, stdout, stderr }: ProgramResult): string {
    const place = this.destination;
    const start = stdout.indexOf(`${MARKER}\n`);
    if (code === SSH_FAILED || start < 0) throw new CliError([connectionProblem(place, stderr, code === SSH_FAILED)]);
    const { problems, warnings, text } = remoteMessages(place, stderr);
    for (const warning of warnings) this.progress.note(warning);
    if (code === 0) return stdout.slice(start + MARKER.length + 1);
    throw problems.length > 0
      ? new CliError(problems)
      : cliError("remote-failed", text || `exit code ${code}`, { place });
  }
}

/** Returns the connection to a destination. */
export type Connect = (destination: string) => Remote;

/** Runs `work` with one shared connection per machine, so that ssh authenticates only once. */
export async function withSsh<T>(progress: Progress, work: (connect: Connect) => Promise<T>): Promise<T> {
  const dir = mkdtempSync(join(tmpdir(), "tri-ssh-"));
  const remotes = new Map<string, Remote>();
  // OpenSSH for Windows cannot share connections.
  const canShare = process.platform !== "win32";
  try {
    return await work((destination) => {
      const shared = ["-oControlMaster=auto", "-oControlPersist=60", "-S", join(dir, String(remotes.size))];
      if (!remotes.has(destination))
        remotes.set(destination, new Remote(destination, canShare ? shared : [], progress));
      return remotes.get(destination)!;
    });
  } finally {
    if (canShare) await Promise.allSettled([...remotes.values()].map((remote) => remote.close()));
    rmSync(dir, { recursive: true, force: true });
  }
}
