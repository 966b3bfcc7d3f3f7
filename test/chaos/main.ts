/** `tri test chaos [--seed N] [--rounds N] [--keep]`. See DESIGN.md. */
import { cpSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { CLUSTER, ROOT, applyText, tri, triOk } from "../e2e/cluster.ts";
import { Machines } from "../e2e/machines.ts";
import { expectThat } from "../e2e/process.ts";
import { dirOf } from "./faults.ts";
import { Observer } from "./observer.ts";
import { BLOG } from "./operations.ts";
import { drawTimeline } from "./picture.ts";
import { HOSTS, NODES, SERVERS, describeFault, planRound } from "./plan.ts";
import { playRound } from "./round.ts";
import { type Attempt, type Timeline, textOf } from "./timeline.ts";

const REPORTS = join(ROOT, ".build/reports/chaos");
/** With the default, each full disk would add five minutes to its round. */
const SETTINGS = { "nodes.eviction-pressure-transition-seconds": "10" };

/** Grows a cluster from one server, and starts the blog with its backups. */
async function createCluster(): Promise<Observer> {
  await triOk("up", "--servers", "1", "--nodes", `${NODES.length}`, "--disk-size", "8Gi");
  process.env["BLOG_PORT"] = `${20_000 + (process.pid % 5000)}`;
  const up = await tri(["up", "--servers", `${SERVERS.length}`, ...BLOG, "--run-images-ts"], { timeoutMs: 600_000 });
  expectThat(up.code === 0, `tri up: ${up.stdout}${up.stderr}`);
  const metadata = { name: "trireme-settings", namespace: "kube-system" };
  await applyText(JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata, data: SETTINGS }));
  await triOk("backup", "enable");
  return new Observer(up.stdout.trim().split("\n").at(-1)!);
}

/** Returns each command and each change of the verdict as a line. */
function narrate({ start, commands, faults, verdicts }: Timeline): string[] {
  const changes = verdicts.filter((one, i) => i === 0 || textOf(one) !== textOf(verdicts[i - 1]!));
  const lines: [number, string][] = [
    ...commands.map(({ to, text, error }): [number, string] => [to, `${text}: ${error ?? "done"}`]),
    ...faults.map(({ from, fault }): [number, string] => [from, describeFault(fault)]),
    ...faults.slice(0, 1).map(({ to }): [number, string] => [to, "the faults end"]),
    ...changes.map((one): [number, string] => [one.to, textOf(one)]),
  ];
  return lines
    .toSorted(([a], [b]) => a - b)
    .map(([at, text]) => `${((at - start) / 1000).toFixed(0).padStart(4)} s  ${text}`);
}

function failed(attempts: readonly Attempt[]): string {
  return `${attempts.filter(({ error }) => error !== undefined).length} of ${attempts.length}`;
}

function report(seed: number, title: string, timeline: Timeline, violations: readonly string[]): void {
  const dir = join(REPORTS, `${seed}`);
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(dir, { recursive: true });
  writeFileSync(join(dir, "timeline.svg"), drawTimeline(title, timeline));
  writeFileSync(join(dir, "timeline.txt"), `${[title, ...narrate(timeline)].join("\n")}\n`);
  const seconds = Math.round((performance.now() - timeline.start) / 1000);
  const commands = timeline.commands.slice(1).map(({ text }) => `; then ${text}`);
  const figures = `${seconds} s, ${failed(timeline.visits)} visits and ${failed(timeline.apiWrites)} API writes failed`;
  process.stdout.write(`${violations.length === 0 ? "ok" : "not ok"} ${title} (${figures}${commands.join("")})\n`);
  if (violations.length === 0) return;
  for (const host of HOSTS) cpSync(`${dirOf(host)}/log`, join(dir, host), { recursive: true });
  for (const line of [...violations, `timeline and logs: ${dir}`].join("\n").split("\n"))
    process.stdout.write(`  # ${line}\n`);
}

const { values } = parseArgs({
  options: {
    seed: { type: "string", default: "1" },
    rounds: { type: "string", default: "1" },
    keep: { type: "boolean" },
  },
});
expectThat(/^\d+$/.test(values.seed) && /^[1-9]\d*$/.test(values.rounds), "--seed and --rounds must be whole numbers");
const end = Number(values.seed) + Number(values.rounds);
const machines = new Machines(CLUSTER);
let observer: Observer | undefined;
let hasFailed = false;
await machines.purge();
try {
  for (let seed = Number(values.seed); seed < end && !(hasFailed && values.keep); seed++) {
    const round = planRound(seed);
    const title = `seed ${seed}: ${round.operation} meets ${round.faults.map(describeFault).join(", ")}`;
    process.stdout.write(`   ${observer === undefined ? "starting a cluster for " : ""}${title}\n`);
    observer ??= await createCluster();
    const violations = await playRound(round, observer, machines, seed === end - 1);
    report(seed, title, observer.timeline, violations);
    if (violations.length === 0) continue;
    // The next round would inherit the failure.
    hasFailed = true;
    observer.stop();
    observer = undefined;
    if (!values.keep) await machines.purge();
  }
} finally {
  observer?.stop();
  if (!(hasFailed && values.keep)) await machines.purge();
}
process.exit(hasFailed ? 1 : 0);
