/**
 * `tri bench failover [FAULT...] [MACHINE...] [ROUNDS] [keep]`: the blog runs with standbys and `max_loss` on three
 * machines that are each server and node, each with a disk of its own. Visitors store articles and uploads through the
 * virtual IP, and a writer commits on each member of the database.
 *
 * - FAULT: `kill`, `freeze` or `cut` fails each machine in turn, ROUNDS times (default 2). `majority` stops two of the
 *   three stores for a minute, and `blackout` cuts the power of all, once each. Default: all five, in about 30 minutes.
 * - MACHINE: `server1` to `server3`, or the one that has a role then: `primary`, `uploads`, `address` or `leader`.
 * - `keep` leaves the cluster bench-failover running, for a look or for the next run.
 *
 * The figures are medians. It fails if the blog needs a command, if an acknowledged row is lost or an upload older than
 * `max_loss`, if two primaries acknowledge, or if a request fails without a majority.
 */
import { loadavg } from "node:os";
import { expectThat } from "../e2e/process.ts";
import type { Fault, Result, Site } from "./failover/machines.ts";
import { median, printFigure } from "./report/figures.ts";

// The helpers read the cluster's name when they are loaded.
process.env.TRIREME_E2E_CLUSTER ??= "bench-failover";
const { cachedStatus, livePods, tri, triOk } = await import("../e2e/cluster.ts");
const { FAULTS, MACHINES, ROLES, runRound, settle } = await import("./failover/machines.ts");
const { MemberWriters, commitTimes, memoryOf } = await import("./failover/members.ts");
const { BlogWriter } = await import("./failover/writers.ts");

const GOALS: Readonly<Record<string, number>> = { "address moved": 3, "article stored": 30 };
const FILES = ["compose.yaml", "compose.three-machines.yaml"].flatMap((file) => ["-f", `deploy/examples/blog/${file}`]);

const words = process.argv.slice(2);
const count = words.find((word) => /^[1-9]\d*$/.test(word));
const faults = words.filter((word) => word in FAULTS);
const targets = words.filter((word) => [...MACHINES, ...ROLES].includes(word));
const unknown = words.find((word) => ![count, "keep", ...faults, ...targets].includes(word));
expectThat(unknown === undefined, `unknown argument "${unknown}": see test/bench/failover.ts`);

const isOfOneMachine = (fault: Fault): boolean => fault !== "majority" && fault !== "blackout";

function targetsOf(fault: Fault): string[] {
  const turn = targets.length > 0 ? targets : isOfOneMachine(fault) ? MACHINES : ["primary"];
  return Array.from({ length: Number(count ?? (isOfOneMachine(fault) ? 2 : 1)) }, () => turn).flat();
}

async function startBlog(): Promise<Site> {
  await triOk("up", "--small", "--servers=3", "--disk-size=8Gi");
  const address = (await cachedStatus()).servers[0]!.address.replace(/\d+$/, "100");
  await triOk("cluster", "set", `network.virtual-ip=${address}`);
  const { code, stdout, stderr } = await tri(["up", ...FILES, "--run-images-ts"], { timeoutMs: 900_000 });
  expectThat(code === 0, `tri up: exit ${code}\n${stdout}\n${stderr}`);
  const primary: string = (await livePods("trireme.dev/role=primary", "blog"))[0].spec.nodeName;
  await printPrice(primary);
  const members = await MemberWriters.start(primary, MACHINES);
  return { address, members, visitors: new BlogWriter(`http://${address}:8090/`, 40) };
}

/** The baselines are a commit that waits for no standby, and the primary's PostgreSQL alone. */
async function printPrice(primary: string): Promise<void> {
  const { replicated, local } = await commitTimes(primary);
  const details = { load: loadavg()[0] };
  printFigure({
    bench: "failover",
    figure: "commit",
    unit: "ms",
    value: median(replicated),
    baseline: median(local),
    details,
  });
  const members = MACHINES.map(memoryOf);
  const value = members.reduce((sum, { all }) => sum + all, 0);
  const baseline = memoryOf(primary).postgres;
  printFigure({
    bench: "failover",
    figure: "memory of the database",
    unit: "MiB",
    value,
    baseline,
    details: { members },
  });
}

function print(title: string, results: readonly Result[]): void {
  for (const event of new Set(results.flatMap(({ seconds }) => Object.keys(seconds)))) {
    const values = results.flatMap(({ seconds }) => seconds[event] ?? []);
    const details = { goal: title === "blackout" ? undefined : GOALS[event], values, load: loadavg()[1] };
    printFigure({ bench: "failover", figure: `${title}, ${event}`, unit: "s", value: median(values), details });
  }
}

async function measure(site: Site): Promise<void> {
  const results: Result[] = [];
  await settle(site);
  for (const fault of (faults.length > 0 ? faults : Object.keys(FAULTS)) as Fault[]) {
    for (const target of targetsOf(fault)) results.push(await runRound(fault, target, site));
    print(
      fault,
      results.filter((result) => result.fault === fault),
    );
  }
  const losses = results.filter(({ fault }) => isOfOneMachine(fault));
  print("any machine", losses);
  for (const role of ["primary", "uploads"] as const)
    print(
      `the machine of the ${role}`,
      losses.filter(({ roles }) => roles.includes(role)),
    );
  for (const [unit, { length }] of Object.entries({ rows: site.visitors.rows, commits: site.members.counts }))
    printFigure({ bench: "failover", figure: `${unit} verified`, unit, value: length });
}

try {
  const site = await startBlog();
  await measure(site).finally(() => Promise.all([site.visitors.stop(), site.members.stop()]));
} catch (thrown) {
  for (const args of [["status"], ["events", "-n", "blog"], ["logs", "statefulset/postgres", "-n", "blog"]])
    console.error((await tri(args)).stdout.split("\n").slice(-40).join("\n"));
  console.error(thrown);
  process.exitCode = 1;
} finally {
  if (!words.includes("keep")) await triOk("down", "--purge");
}
