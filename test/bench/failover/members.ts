/** Talks to each member of the blog's database through its own socket, so also while its machine is cut off. */
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { ignoringSync, sleep } from "@trireme/base";
import { processesIn } from "@trireme/machine";
import { CLUSTER } from "../../e2e/cluster.ts";
import { expectThat, must } from "../../e2e/process.ts";
import { PSQL } from "./writers.ts";

const PAUSE_MS = 250;
/** A standby skips the update. A commit that is lost, or that a second primary accepts, makes a number appear twice. */
const COUNT = String.raw`select 'update counter set n = n + 1 returning n' where not pg_is_in_recovery() \gexec`;

const readProc = (pid: number, file: string): string =>
  ignoringSync(["ENOENT", "ESRCH"], () => readFileSync(`/proc/${pid}/${file}`, "utf8")) ?? "";
const processesOf = (machine: string): number[] => [...processesIn(`/trireme/${CLUSTER}/${machine}/pods`)];
const serverOf = (machine: string): number | undefined =>
  processesOf(machine).find((pid) => /^\S*postgres\0/.test(readProc(pid, "cmdline")));

/** Returns the arguments of nsenter for a psql that neither stops nor dies with the machine. */
const enter = (pid: number): string[] => ["-t", `${pid}`, "--mount", "-S10002", "-G10002", ...PSQL];

function sql(machine: string, input: string): Promise<string> {
  const pid = serverOf(machine);
  expectThat(pid !== undefined, `${machine} runs no PostgreSQL`);
  return must("nsenter", [...enter(pid), "-v", "ON_ERROR_STOP=1"], { input });
}

/** An acknowledged increment. Times are in ms since the epoch. */
interface Count {
  readonly machine: string;
  readonly value: number;
  readonly sentAt: number;
  readonly doneAt: number;
}

/** Increments one counter through all members at once. */
export class MemberWriters {
  /** The acknowledged values, in the order of their arrival. */
  readonly counts: Count[] = [];
  readonly #stopped = new AbortController();
  readonly #loops: Promise<void>[];

  static async start(primary: string, machines: readonly string[]): Promise<MemberWriters> {
    await sql(primary, "drop table if exists counter; create table counter as select 0 as n");
    return new MemberWriters(machines);
  }

  private constructor(machines: readonly string[]) {
    this.#loops = machines.map(async (machine) => {
      while (!this.#stopped.signal.aborted) {
        const pid = serverOf(machine);
        if (pid !== undefined) await this.#count(machine, pid);
        await sleep(2 * PAUSE_MS);
      }
    });
  }

  /** Counts until the connection ends. No commit is cancelled, since it would then report success with a warning. */
  async #count(machine: string, pid: number): Promise<void> {
    const psql = spawn("nsenter", enter(pid), { stdio: ["pipe", "pipe", "ignore"] });
    const kill = (): boolean => psql.kill("SIGKILL");
    this.#stopped.signal.addEventListener("abort", kill);
    let sentAt = 0;
    const send = (): void => {
      sentAt = Date.now();
      psql.stdin.write(`${COUNT}\n\\echo next\n`);
    };
    // psql exits when it loses its connection.
    psql.stdin.on("error", kill);
    send();
    for await (const line of createInterface(psql.stdout)) {
      if (line === "next") setTimeout(send, PAUSE_MS);
      else this.counts.push({ machine, value: Number(line), sentAt, doneAt: Date.now() });
    }
    this.#stopped.signal.removeEventListener("abort", kill);
  }

  /** Throws if two primaries have acknowledged, or an acknowledged commit was lost. */
  verify(): void {
    const at = this.counts.findIndex(({ value }, i) => !(value > (this.counts[i - 1]?.value ?? 0)));
    expectThat(at < 0, `two primaries, or a lost commit: ${JSON.stringify(this.counts.slice(at - 1, at + 2))}`);
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    await Promise.all(this.#loops);
  }
}

/** Returns the ms of commits that wait for a standby, and of commits between them that do not. */
export async function commitTimes(primary: string): Promise<{ replicated: number[]; local: number[] }> {
  const commit = (mode: string): string =>
    `set synchronous_commit = ${mode};\n\\timing on\ninsert into timed default values;\n\\timing off\n`;
  const output = await sql(
    primary,
    `create table if not exists timed ();\n${(commit("on") + commit("local")).repeat(200)}`,
  );
  const times = output.match(/(?<=^Time: )[\d.]+/gm)!.map(Number);
  return { replicated: times.filter((_, i) => i % 2 === 0), local: times.filter((_, i) => i % 2 === 1) };
}

/** Returns the MiB (PSS) of the processes in the member's container on a machine: of all, and of PostgreSQL's alone. */
export function memoryOf(machine: string): { all: number; postgres: number } {
  const group = readProc(serverOf(machine)!, "cgroup");
  const all = processesOf(machine).filter((pid) => readProc(pid, "cgroup") === group);
  const sum = (pids: number[]): number =>
    pids.reduce((kib, pid) => kib + Number(/^Pss: +(\d+)/m.exec(readProc(pid, "smaps_rollup"))?.[1] ?? 0), 0) / 1024;
  return { all: sum(all), postgres: sum(all.filter((pid) => readProc(pid, "comm") === "postgres\n")) };
}
