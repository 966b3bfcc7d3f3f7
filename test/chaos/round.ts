/** One round: an operation meets its faults, and then the cluster must converge. */
import { setTimeout as sleep } from "node:timers/promises";
import { CLUSTER, ROOT } from "../e2e/cluster.ts";
import type { Machines } from "../e2e/machines.ts";
import { expectThat, run } from "../e2e/process.ts";
import { inject } from "./faults.ts";
import { judgeVerdicts } from "./judge.ts";
import { type Observer, attempt } from "./observer.ts";
import { prepare } from "./operations.ts";
import type { Round } from "./plan.ts";
import { emptyTimeline, textOf } from "./timeline.ts";

/** How long the cluster may take to converge by itself, and after each fix. */
const PATIENCE_MS = 120_000;
const MAX_FIXES = 2;
const FIX_TIMEOUT_MS = 300_000;
const POLL_MS = 1_000;
/** More uploads than a round makes. */
const RECENT_UPLOADS = 300;

/** Returns the violations of a round. The last round reads all uploads. */
export async function playRound(
  round: Round,
  observer: Observer,
  machines: Machines,
  isLast: boolean,
): Promise<string[]> {
  const timeline = (observer.timeline = emptyTimeline(performance.now()));
  const violations: string[] = [];
  const { error } = await attempt(async () => {
    const operation = await prepare(round.operation, { seed: round.seed, observer, machines });
    const first = recordCommand(observer, round.operation, () => operation.run());
    await playFaults(round, observer);
    if ((await first) !== undefined) {
      // The failed operation may keep its alert, or a node cordoned, until it is repeated.
      await converge(observer, "machines");
      const failure = await recordCommand(observer, `${round.operation}, again`, () => operation.run());
      expectThat(failure === undefined, `the operation fails without a fault: ${failure}`);
    }
    const ended = performance.now();
    await converge(observer, "all");
    await operation.verify?.();
    const discarded = operation.restoresFrom === undefined ? undefined : { from: operation.restoresFrom, to: ended };
    violations.push(...(await observer.findLosses(discarded, isLast ? Infinity : RECENT_UPLOADS)));
  });
  return [...judgeVerdicts(timeline), ...violations, ...(error === undefined ? [] : [error])];
}

/** Runs a command, and returns its error. */
async function recordCommand(observer: Observer, text: string, work: () => Promise<void>): Promise<string | undefined> {
  const outcome = await attempt(work);
  observer.timeline.commands.push({ ...outcome, text });
  return outcome.error;
}

async function playFaults({ faults, holdMs }: Round, { timeline }: Observer): Promise<void> {
  const start = performance.now();
  const active = [];
  for (const fault of faults.toSorted((a, b) => a.delayMs - b.delayMs)) {
    await sleep(Math.max(0, start + fault.delayMs - performance.now()));
    active.push({ fault, end: await inject(fault), from: performance.now() });
  }
  await sleep(holdMs);
  const to = performance.now();
  for (const { fault, from, end } of active) {
    timeline.faults.push({ fault, from, to });
    await end();
  }
}

/** Waits until all is well and, for `all`, Trireme says so. If that takes too long, executes the fix that it prints. */
async function converge(observer: Observer, scope: "machines" | "all"): Promise<void> {
  for (let fixes = 0; ; fixes++) {
    const since = performance.now();
    let obstacle: string | undefined;
    do {
      await sleep(POLL_MS);
      obstacle = await obstacleOf(observer, since, scope);
      if (obstacle === undefined) return;
    } while (performance.now() < since + PATIENCE_MS);
    const verdict = observer.timeline.verdicts.at(-1)!;
    const fix = verdict.problems.find((problem) => problem.fix?.startsWith("tri ") === true)?.fix;
    expectThat(fix !== undefined && fixes < MAX_FIXES, `no convergence: ${obstacle}; the verdict: ${textOf(verdict)}`);
    await recordCommand(observer, fix, () => type(fix));
  }
}

async function obstacleOf(observer: Observer, since: number, scope: "machines" | "all"): Promise<string | undefined> {
  if (scope === "machines") return (await attempt(() => observer.expectMachinesWell(since))).error;
  const verdict = observer.timeline.verdicts.at(-1);
  const { error } = await attempt(async () => {
    observer.expectServing(since);
    expectThat(verdict !== undefined && verdict.from > since && verdict.state === "Healthy", "it is not Healthy");
    await observer.expectMachinesWell(since);
  });
  return error;
}

/** Runs a command line as printed, and confirms its question. If it is a diagnosis, runs the command that it prints. */
async function type(line: string): Promise<void> {
  const env = { PATH: `${ROOT}:${process.env["PATH"]}`, TRIREME_CLUSTER: CLUSTER };
  const { code, stdout, stderr } = await run("sh", ["-c", line], { env, input: "yes\n", timeoutMs: FIX_TIMEOUT_MS });
  const advised = line.endsWith("tri doctor") ? /^fail .*\n.*\n +\$ (.*)$/m.exec(stdout)?.[1] : undefined;
  if (advised !== undefined) return type(advised);
  expectThat(code === 0, `exit ${code}: ${`${stdout}${stderr}`.slice(-1500)}`);
}
