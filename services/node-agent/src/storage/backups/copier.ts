import type { ChildProcessWithoutNullStreams } from "node:child_process";
import { readFileSync } from "node:fs";
import { basename } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { TriremeError } from "@trireme/base";
import { confined, findProgram } from "@trireme/machine";
import { startProgram } from "@trireme/system";
import type { CopierConfig, CopierRequest, PassResult } from "./copier/main.ts";
import { LIFETIME, unlessStuck } from "../volumes/driver-mounts.ts";

const MAX_ERROR_CHARACTERS = 1024;
/** Holds the index of about five million files. */
const MAX_HEAP_MB = 2048;

/** An open file or folder, or the mount point of a driver volume, which the agent must not open. */
export interface Source {
  readonly path: string;
  readonly descriptor?: number;
}

export type Reserve = CopierConfig["reserve"];

/** A process that runs copier/main.ts for one volume. It ends at its first error. */
export class Copier {
  private readonly child: ChildProcessWithoutNullStreams;
  private readonly lines: AsyncIterator<string>;
  private readonly closed: Promise<unknown>;
  private readonly path: string;
  private errors = "";

  /** The copy is in the existing folder `staging/data`. Without `staging`, the process can only check and touch. */
  constructor({ path, descriptor }: Source, staging: string | undefined, reserve: Reserve) {
    if (findProgram("rsync") === undefined) {
      throw new TriremeError(
        "InternalError",
        "cannot run rsync on this machine: it is not installed (apt-get install rsync)",
      );
    }
    const [file, target] = import.meta.url.endsWith(".ts")
      ? ["./copier/main.ts", "/copier.mts"]
      : ["./copier.mjs", "/copier.mjs"];
    const name = basename(path);
    const mounts = [
      { source: fileURLToPath(new URL(file, import.meta.url)), target },
      { source: path, target: `/source/${name}`, descriptor, isWritable: staging === undefined },
      ...(staging === undefined ? [] : [{ source: staging, target: "/staging", isWritable: true }]),
    ];
    const config: CopierConfig = { name, reserve, bootId: readFileSync("/proc/sys/kernel/random/boot_id", "utf8") };
    const args = [`--max-old-space-size=${MAX_HEAP_MB}`, target, JSON.stringify(config)];
    const command = confined(process.execPath, args, { mounts, programs: ["rsync", "sync"] });
    this.path = path;
    // The copier ends with the agent, so that two copiers never write one copy.
    this.child = startProgram([...LIFETIME, ...command.flat()], { env: { PATH: process.env["PATH"] } });
    const record = (text: unknown): void => {
      this.errors = (this.errors + String(text)).slice(0, MAX_ERROR_CHARACTERS);
    };
    this.child.on("error", record).stderr.on("data", record);
    this.child.stdin.on("error", record);
    this.closed = new Promise((resolve) => this.child.on("close", resolve));
    this.lines = createInterface({ input: this.child.stdout })[Symbol.asyncIterator]();
  }

  /** Whether the process has ended because the disk has no room for the copy. */
  get isOutOfSpace(): boolean {
    return /no space left on device/i.test(this.errors);
  }

  /** An abort ends the process. */
  async request(request: CopierRequest, signal: AbortSignal): Promise<PassResult> {
    signal.throwIfAborted();
    const abort = (): void => void this.child.kill("SIGKILL");
    signal.addEventListener("abort", abort);
    this.child.stdin.write(`${JSON.stringify(request)}\n`);
    const line = await unlessStuck(this.lines.next(), signal);
    signal.removeEventListener("abort", abort);
    signal.throwIfAborted();
    if (!line.done) return JSON.parse(line.value) as PassResult;
    await this.closed;
    throw new TriremeError(
      "InternalError",
      `failed to copy ${this.path}: ${this.errors.trim() || "the copier was killed"}`,
    );
  }

  async close(): Promise<void> {
    this.child.kill("SIGKILL");
    // A process that is stuck in the volume's mount runs no further instruction.
    await Promise.allSettled([unlessStuck(this.closed, AbortSignal.abort())]);
  }
}
