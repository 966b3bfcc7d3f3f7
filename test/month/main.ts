/**
 * `tri test month [--minutes N] [--seed N]`. Goal: a site goes through an upgrade and an ordinary month without a failed
 * page or a lost write that nobody has announced. DESIGN.md has the method.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { type Prng, createPrng, sleep } from "@trireme/base";
import { allKept, expectAtMost, note } from "../bounds/report.ts";
import { BlogVisitor, RATES } from "../e2e/blog-visitor.ts";
import { ROOT, triOk } from "../e2e/cluster.ts";
import { ALL, type Event, drawEvents } from "./events.ts";
import { type Announcement, brokenPromises, unannouncedLosses } from "./judge.ts";
import { type Day, renderMonth } from "./plot.ts";
import { MAX_LOSS_MS, Site } from "./site.ts";

const MINUTE_MS = 60_000;
/** The visitor stays this long after an event, so that a late effect counts too. */
const REST_MS = 10_000;
const RUSH_RATES = { ...RATES, page: 10 * RATES.page };
const REPORTS = join(ROOT, ".build/reports");

function expectNone(name: string, problems: readonly string[]): void {
  expectAtMost(`${name}, broken promises`, problems.length, 0, "");
  for (const problem of problems) note(problem);
}

async function liveThrough(event: Event, site: Site, visitor: BlogVisitor): Promise<Day> {
  const startedAt = Date.now();
  let announced: Announcement | undefined;
  const happen = async (): Promise<void> => {
    announced = await site.cause(event);
    await sleep(REST_MS);
  };
  const tallies = await visitor.during(happen, event === "rush" ? RUSH_RATES : RATES);
  const lost = await visitor.takeLost(startedAt - MAX_LOSS_MS);
  return { event, tallies, lost, announced, ...(await site.readUsage()) };
}

function describe({ lost, tallies }: Day): string {
  const kinds = Object.entries(tallies).map(
    ([kind, { failed, longestWaitMs, sent }]) => `${kind}s ${failed}/${sent} failed, waited ${longestWaitMs} ms`,
  );
  return `${kinds.join("; ")}; ${lost.length} lost`;
}

async function runMonth(minutes: number, prng: Prng): Promise<void> {
  await using work = await mkdtempDisposable(join(tmpdir(), "trireme-month-"));
  const site = new Site(work.path, prng);
  const days: Day[] = [];
  mkdirSync(REPORTS, { recursive: true });
  await triOk("down", "--purge");
  try {
    const visitor = new BlogVisitor(await site.start());
    const endsAt = Date.now() + minutes * MINUTE_MS;
    for (const event of drawEvents(prng)) {
      const day = await liveThrough(event, site, visitor);
      days.push(day);
      expectNone(`day ${days.length}, ${event}`, brokenPromises(day));
      note(describe(day));
      writeFileSync(join(REPORTS, "month.svg"), renderMonth(days));
      if (days.length >= ALL.length && Date.now() >= endsAt) break;
    }
    expectNone("the whole ledger", unannouncedLosses(await visitor.takeLost()));
    note(`the plot is in ${join(REPORTS, "month.svg")}`);
  } finally {
    await triOk("down", "--purge");
  }
}

const { values } = parseArgs({
  options: { minutes: { type: "string", default: "120" }, seed: { type: "string", default: "1" } },
});
if (!(Number(values.minutes) > 0)) throw new Error("--minutes must be a positive number");
await runMonth(Number(values.minutes), createPrng(Number(values.seed)));
process.exit(allKept() ? 0 : 1);
