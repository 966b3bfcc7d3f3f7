// The driver `loopback`: servers as plain processes of the caller, each on its own loopback address. It has neither
// namespaces nor cgroups, so processes are found by their pid files.
import { existsSync, readdirSync } from "node:fs";
import { pollUntil } from "@trireme/base";
import { PORTS, findProgram, readLivePid, signalProcess } from "@trireme/machine";
import { tryProgram } from "@trireme/system";
import { listenError } from "../../../shared/doctor/ports.ts";
import { repoRoot } from "../../../shared/host/programs.ts";
import type { Progress } from "../../../shared/progress.ts";
import { maySetUp } from "../../../checkout/checkout.ts";
import { provideRuntime } from "../../../checkout/runtime.ts";
import { type ClusterShape, FIRST_SERVER } from "../cluster-plan.ts";

/** Linux delivers all of 127.0.0.0/8 locally. */
const PREFIX = "127.30";
/** A killed process exits at once, unless it waits for a disk. */
const KILL_TIMEOUT_MS = 30_000;
const POLL_MS = 10;

/** Chooses a subnet on which no cluster of this or another user runs. */
export async function chooseLoopbackSubnet(
  taken: ReadonlySet<number>,
): Promise<Pick<ClusterShape, "prefix" | "index">> {
  const candidates = Array.from({ length: 254 }, (_, i) => i + 1).filter((index) => !taken.has(index));
  for (const index of candidates) {
    const error = await listenError(PORTS.storePeer, `${PREFIX}.${index}.${FIRST_SERVER}`);
    if (error === undefined) return { prefix: PREFIX, index };
  }
  // A program listens on all addresses. The check of the ports names it.
  return { prefix: PREFIX, index: candidates[0] ?? 0 };
}

export function hasNats(): boolean {
  return findProgram("nats-server") !== undefined;
}

/** Downloads the pinned nats-server into a checkout, or else Debian's. Without either, the cluster runs without NATS. */
export async function provideNats(progress: Progress): Promise<void> {
  await provideRuntime(progress);
  if (hasNats()) return;
  let reason = "nats-server is not installed";
  if (maySetUp() && existsSync("/etc/debian_version")) {
    const command = [process.execPath, "deploy/images/fetch-program.ts", "nats-server", `${repoRoot()}/.tools/bin`];
    const { code, stderr } = await progress.step("download nats-server", () =>
      tryProgram(command, { cwd: repoRoot() }),
    );
    if (hasNats()) return;
    if (code !== 0) reason += `, and its download failed (${stderr.trim().split("\n").at(-1)})`;
  }
  progress.note(`running without NATS, so the controllers watch the API instead: ${reason}`);
}

/** Signals the processes that have a pid file in a data directory, the supervisor first. Returns their pids. */
export function signalByPidFiles(dir: string, signal: NodeJS.Signals): number[] {
  const files = existsSync(`${dir}/run`) ? readdirSync(`${dir}/run`).filter((name) => name.endsWith(".pid")) : [];
  const pids = [...new Set(["supervisor.pid", ...files])].flatMap(
    (name) => readLivePid(`${dir}/run/${name}`)?.pid ?? [],
  );
  for (const pid of pids) signalProcess(pid, signal);
  return pids;
}

/** Kills the processes that have a pid file in a data directory, and waits until they have exited. */
export async function killByPidFiles(dir: string): Promise<void> {
  const kill = (): number[] => signalByPidFiles(dir, "SIGKILL");
  const message = (): string => `failed to kill processes ${kill().join(", ")}`;
  await pollUntil(() => kill().length === 0, { intervalMs: POLL_MS, timeoutMs: KILL_TIMEOUT_MS, message });
}
