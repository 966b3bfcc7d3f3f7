// Checks that CPU contention causes no leader elections: runs two busy loops per CPU at normal priority alongside a
// light write load, and checks the term on all members.
import { type ChildProcess, spawn } from "node:child_process";
import { availableParallelism } from "node:os";
import { sleep } from "@trireme/base";
import { setNice } from "../bench/store/kernel.ts";
import { LoopbackStores } from "../bench/store/loopback.ts";
import { expectAtMost, note } from "./report.ts";

const WRITE_EVERY_MS = 50;
const POLL_MS = 1000;
const LOOPS_PER_CPU = 2;

export interface BusyOptions {
  readonly minutes: number;
  /** Whether the stores keep their raised priority. Otherwise they run at normal priority like the loops. */
  readonly raised: boolean;
}

export async function boundBusy({ minutes, raised }: BusyOptions): Promise<void> {
  const stores = await LoopbackStores.start();
  const session = stores.session();
  const loops: ChildProcess[] = [];
  try {
    if (!raised) for (const member of stores.members) setNice(stores.pid(member), 0);
    const { term, member: leader } = await stores.leader();
    for (let i = 0; i < LOOPS_PER_CPU * availableParallelism(); i++) {
      loops.push(spawn("sh", ["-c", "while :; do :; done"], { stdio: "ignore" }));
    }
    const deadline = performance.now() + minutes * 60_000;
    const latencies: number[] = [];
    let terms = 0;
    const watchTerms = async (): Promise<void> => {
      for (; performance.now() < deadline; await sleep(POLL_MS)) {
        for (const { header } of (await Promise.all(stores.members.map((member) => stores.statusOf(member)))).filter(
          (status) => status !== undefined,
        )) {
          terms = Math.max(terms, Number((header?.raftTerm ?? term) - term));
        }
      }
    };
    const write = async (): Promise<void> => {
      for (let i = 0; performance.now() < deadline; i++) {
        const started = performance.now();
        await session.put({ key: "/registry/bounds/busy", value: Buffer.from(String(i)) });
        latencies.push(performance.now() - started);
        await sleep(WRITE_EVERY_MS);
      }
    };
    await Promise.all([watchTerms(), write()]);
    const sorted = latencies.toSorted((a, b) => a - b);
    const at = (share: number): string => (sorted[Math.floor(share * (sorted.length - 1))] ?? NaN).toFixed(1);
    const priority = raised ? "raised priority" : "normal priority";
    note(
      `${loops.length} loops for ${minutes} min, stores at ${priority}; puts: p50 ${at(0.5)}, p99 ${at(0.99)}, max ${at(1)} ms`,
    );
    const after = await stores.leader();
    expectAtMost(`elections beside busy loops (${priority})`, Math.max(terms, Number(after.term - term)), 0, "");
    expectAtMost(`leader changes beside busy loops (${priority})`, after.member === leader ? 0 : 1, 0, "");
  } finally {
    for (const loop of loops) loop.kill("SIGKILL");
    await session.close();
    await stores.stop();
  }
}
