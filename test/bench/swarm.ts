/**
 * `tri bench swarm [save]`: the same compose file loses one of three machines under Docker Swarm and under Trireme, in
 * turns. Each round has new clusters. The first round kills the Raft leader, and the other two kill a follower.
 * docs/reference/internals/measurements.md has the method.
 *
 * It prints a line for each loss, and the medians with Swarm's as the baseline. `save` also writes the lines to
 * docs/data, from which `UPDATE=1 ./tri test tidy` draws the plot of the README.
 */
import { spawn } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { loadavg } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { eventually, expectThat, must, within } from "../e2e/process.ts";
import { ROOT } from "../runner/files.ts";
import { ROUNDS, formatFigure, median } from "./report/figures.ts";
import type { Sample } from "./swarm/client.ts";
import type { Cluster } from "./swarm/clusters.ts";

// The helpers read the cluster's name when they are loaded.
process.env.TRIREME_E2E_CLUSTER ??= "bench-swarm";
const { startSwarm, startTrireme } = await import("./swarm/clusters.ts");

/** Before the fault and at the end of a round, no request may fail for this long. */
const STEADY_MS = 10_000;

/** The loss of one machine. Times are in seconds after the fault. */
export interface Loss {
  readonly system: string;
  readonly version: string;
  readonly killed: "leader" | "follower";
  readonly load: number;
  /** The number of failed requests, by the second in which they were sent. */
  readonly failed: readonly number[];
  readonly lastFailure: number;
  /** The first request to which the new replica responds. */
  readonly replaced: number;
}

/** Starts the client in the network namespace of a replica, with its name server. Returns a list that grows. */
function startClient(replica: string, cleanup: AsyncDisposableStack): Sample[] {
  const nameserver = /^nameserver (\S+)/m.exec(readFileSync(`${replica}/root/etc/resolv.conf`, "utf8"))![1]!;
  const client = [process.execPath, join(import.meta.dirname, "swarm/client.ts"), nameserver];
  const child = spawn("nsenter", [`--net=${replica}/ns/net`, ...client], { stdio: ["pipe", "pipe", "inherit"] });
  cleanup.defer(() => void child.kill());
  const samples: Sample[] = [];
  createInterface(child.stdout).on("line", (line) => samples.push(JSON.parse(line) as Sample));
  return samples;
}

async function measure(system: string, start: (cleanup: AsyncDisposableStack) => Promise<Cluster>, round: number) {
  await using cleanup = new AsyncDisposableStack();
  const { version, machines } = await start(cleanup);
  const leaderFirst = machines.toSorted((a, b) => Number(b.isLeader) - Number(a.isLeader));
  const victim = leaderFirst[round]!;
  const samples = startClient(leaderFirst.findLast((machine) => machine !== victim)!.replica, cleanup);
  const failures = (): number[] => samples.flatMap(({ sentAt, replica }) => (replica === undefined ? sentAt : []));
  const expectSteady = (since: number): void =>
    expectThat(samples.at(-1)!.sentAt - Math.max(since, ...failures()) > STEADY_MS, "a request has failed recently");

  await eventually("requests succeed", () => expectSteady(samples[0]?.sentAt ?? Infinity));
  const old = new Set(samples.flatMap(({ replica }) => replica ?? []));
  expectThat(old.size === machines.length, `${old.size} replicas respond`);
  await must("nsenter", [`--net=${victim.network}`, "ip", "link", "set", "eth0", "down"]);
  const faultAt = Date.now();
  await victim.kill();
  const replacedAt = await within(180_000, "the application recovers", () => {
    const first = samples.find(({ replica }) => replica !== undefined && !old.has(replica));
    expectThat(first !== undefined, "no new replica responds");
    expectSteady(first.sentAt);
    return first.sentAt;
  });

  // A request that was in flight at the fault counts as sent at the fault.
  const secondsOf = (at: number): number => Math.max(0, Math.round((at - faultAt) / 100) / 10);
  const times = failures().flatMap((at) => (at > faultAt - STEADY_MS ? secondsOf(at) : []));
  const lastFailure = Math.max(0, ...times);
  const failed = Array.from({ length: lastFailure + 1 }, (_, i) => times.filter((at) => Math.floor(at) === i).length);
  const killed = victim.isLeader ? "leader" : "follower";
  return {
    system,
    version,
    killed,
    load: loadavg()[0]!,
    failed,
    lastFailure,
    replaced: secondsOf(replacedAt),
  } as const;
}

const lines: string[] = [];
function print(line: string): void {
  console.log(line);
  lines.push(line);
}

const losses: Loss[] = [];
for (let round = 0; round < ROUNDS; round++) {
  for (const [system, start] of Object.entries({ Swarm: startSwarm, Trireme: startTrireme })) {
    losses.push(await measure(system, start, round));
    print(JSON.stringify(losses.at(-1)));
  }
}
for (const [figure, unit, valueOf] of [
  ["failed requests", "requests", ({ failed }: Loss) => failed.reduce((sum, count) => sum + count, 0)],
  ["last failed request", "s", ({ lastFailure }: Loss) => lastFailure],
  ["new replica responds", "s", ({ replaced }: Loss) => replaced],
] as const) {
  const medianOf = (name: string): number => median(losses.filter(({ system }) => system === name).map(valueOf));
  print(formatFigure({ bench: "swarm", figure, unit, value: medianOf("Trireme"), baseline: medianOf("Swarm") }));
}
if (process.argv.includes("save")) writeFileSync(join(ROOT, "docs/data/swarm.jsonl"), `${lines.join("\n")}\n`);
