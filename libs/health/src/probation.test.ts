/** Goal: a release that fails requests is reported soon, and a good one is not. Method: seeded, simulated visitors. */
import type { Project } from "@trireme/api";
import { createPrng } from "@trireme/base";
import { projectUser } from "@trireme/contracts";
import { expect, it } from "vitest";
import { CREATING, START, World, at, pod, project, route } from "../testing/world.ts";
import type { Counts, Route } from "./facts.ts";
import { type ProbationContext, decideProbation } from "./probation.ts";
import { Timers } from "./timers.ts";
import { verdictOf } from "./verdict.ts";

const entry = (revision: number, seconds: number, rest = {}) => {
  return { revision, generation: revision, digest: `${revision}`, time: at(seconds), outcome: "good", ...rest };
};
const FIRST = entry(1, -9000);
const released = (...later: object[]): Project => project("Succeeded", { revisions: [FIRST, ...later] });
const routesWith = (counts: Counts): Route[] => [{ ...route([200]), recent: { ...counts, failingPaths: ["/order"] } }];

interface Visitors {
  readonly perSecond: number;
  /** How long the site has had visitors when the release begins, in seconds. */
  readonly history: number;
  /** The probability of an error. The release ends at second 0. */
  readonly share: (second: number) => number;
}

const RELEASE_SECONDS = 40;

/**
 * Returns the second at which a release is blamed, or Infinity. Requests arrive as a Poisson process. As in a cluster,
 * a sample is sent every 2 s with the reading before it, and a decision follows a change, its own timer, or 10 s.
 */
function blamedAt(seed: number, { perSecond, history, share }: Visitors): number {
  const prng = createPrng(seed);
  const begin = -RELEASE_SECONDS - history;
  const second = entry(2, -RELEASE_SECONDS, { durationSeconds: RELEASE_SECONDS });
  const before = released();
  const during = project("Verifying", { revisions: [FIRST, second] });
  const after = released(second);
  const facts = { namespace: "blog", workloads: [], raised: new Map() };
  const steps: Counts[] = [];
  let arrival = begin;
  let decideAt = begin;
  let last: ReturnType<typeof decideProbation> = {};
  for (let time = begin; time < 920; time += 2) {
    const step = { requests: 0, errors: 0 };
    for (; arrival < time; arrival -= Math.log(1 - prng.next()) / perSecond) {
      step.requests++;
      if (prng.next() < share(arrival)) step.errors++;
    }
    steps.push(step);
    if (time < decideAt && time !== 0 && time !== -RELEASE_SECONDS) continue;
    // On average the latest sample is a second old; here it is two.
    const sum = (field: keyof Counts): number => steps.slice(-5, -2).reduce((total, one) => total + one[field], 0);
    const now = START + 1000 * time;
    const context: ProbationContext = {
      ...facts,
      now,
      timers: new Timers(new Map(), now),
      project: time < -RELEASE_SECONDS ? before : time < 0 ? during : after,
      routes: routesWith({ requests: sum("requests"), errors: sum("errors") }),
    };
    last = decideProbation(context, last, last.memory);
    if (last.probation?.alert) return time;
    decideAt = Math.min(time + 10, (context.timers.wakeAt - START) / 1000);
  }
  return Infinity;
}

const SEEDS = Array.from({ length: 1000 }, (_, seed) => seed);

it.each([
  { history: 60, median: 48 },
  { history: 600, median: 36 },
])("reports a step from 0 to 10 percent within two minutes, after $history s of visitors", ({ history, median }) => {
  const visitors = { perSecond: 5, history, share: (second: number) => (second < 0 ? 0 : 0.1) };
  const times = SEEDS.map((seed) => blamedAt(seed, visitors)).toSorted((a, b) => a - b);
  expect(times[500]).toBeLessThanOrEqual(median);
  expect(times.at(-1)).toBeLessThanOrEqual(120);
});

it.each<[string, (seed: number) => Visitors["share"]]>([
  ["steady errors", (seed) => () => [0.001, 0.01, 0.03, 0.1, 0.3][seed % 5]!],
  ["bursts of 15 s", (seed) => (second) => ((second + 9000 + seed) % 450 < 15 ? 1 : 0.001)],
  ["a stop-first release", () => (second) => (second > -RELEASE_SECONDS && second < 5 ? 1 : 0.001)],
])("blames at most 5 of 1,000 good releases with %s", (_, shareOf) => {
  const visitorsOf = (seed: number): Visitors => ({
    perSecond: [0.02, 0.2, 1, 5][seed % 4]!,
    history: [60, 300, 900][seed % 3]!,
    share: shareOf(seed),
  });
  expect(SEEDS.filter((seed) => blamedAt(seed, visitorsOf(seed)) < Infinity).length).toBeLessThanOrEqual(5);
});

const WORKING = { routes: routesWith({ requests: 30, errors: 0 }) };
const FAILING = { routes: routesWith({ requests: 30, errors: 3 }) };
const SECOND = entry(2, 300, { backup: "before-2", commit: "1a2b3c4d", commitSubject: "Add tax" });
const ROLLED_BACK = released({ ...SECOND, outcome: "rejected" }, entry(1, 400, { generation: 3, rollback: true }));

/** Returns a project whose second release has ended under a new leader. */
function afterRelease(): World {
  const world = new World().run(300, { project: released(), ...WORKING });
  world.run(20, { project: project("Verifying", { revisions: [FIRST, SECOND] }) });
  return world.changeLeader().run(0, { project: released(SECOND) });
}

it("raises one alert with the release, the paths and the rollback, until requests succeed again", () => {
  const world = afterRelease().run(30, FAILING);
  expect(verdictOf([world.report]).problems).toMatchObject([
    {
      reason:
        "after the release of revision 2, the failed requests of web rose from 0 % to 10 %, mostly at /order; " +
        'its commit is "Add tax (1a2b3c4)"',
      fix: "tri rollback blog --to-revision 1",
    },
  ]);
  const { report } = world;
  expect(world.changeLeader().run(3600).report).toEqual(report);
  expect(world.run(12, WORKING).state).toMatch(/^Degraded: after the release/);
  expect([world.run(90).state, world.report.alerts, world.begun]).toEqual(["Healthy", [], ["release/blog/2/2"]]);
});

it("names the reason of a refused rollback in the one alert", () => {
  const world = afterRelease().run(30, { ...FAILING, rollbackRefusal: "the image of db has changed" });
  const reason = expect.stringMatching(/^it is not rolled back automatically: the image of db has changed; after the/);
  expect(verdictOf([world.run(60).report]).problems).toMatchObject([{ id: "release/blog/2/2", reason }]);
});

it("ends a total failure within half a minute after its repair, also with one request a second", () => {
  const world = afterRelease().run(300, { routes: routesWith({ requests: 6, errors: 6 }) });
  expect(world.run(12, { routes: routesWith({ requests: 6, errors: 0 }) }).state).toMatch(/^Degraded/);
  expect([world.run(12).state, world.run(300).begun]).toEqual(["Healthy", ["release/blog/2/2"]]);
});

it("blames a release neither after 15 minutes, nor while a pod is missing", () => {
  expect(afterRelease().run(900).run(120, FAILING).begun).toEqual([]);
  const pods = [pod("web", "node2"), pod("db", "node1", CREATING, 320)];
  expect(afterRelease().run(60, { ...FAILING, pods }).begun).toEqual([]);
});

it("compares a rollback with the time before the failed release, and offers its data", () => {
  const world = afterRelease().run(600, FAILING).run(40, { project: ROLLED_BACK });
  const { fix } = world.report.alerts!.find(({ id }) => id === "release/blog/3/1")!;
  expect(fix).toMatch(/^release a corrected version; or `tri rollback --data blog --to-revision 1`/);
});

it("offers no data from before an earlier migration, on which the old code has worked since", () => {
  const again = [entry(3, 500, { outcome: "rejected" }), entry(1, 600, { generation: 5, rollback: true })];
  const later = released(...ROLLED_BACK.status!.revisions!.slice(1), ...again);
  const { alerts } = afterRelease().run(600, FAILING).run(40, { project: later }).report;
  expect(alerts).toMatchObject([{ fix: "release a corrected version" }]);
});

it.each([
  ["has not helped", [entry(3, 350)]],
  ["was rolled back", [entry(3, 340, { outcome: "failed" }), entry(2, 350, { generation: 3, rollback: true })]],
])("offers the revision before the faulty one, if a correction %s", (_, later) => {
  const corrected = released({ ...SECOND, failedRequests: true }, ...later);
  const { alerts } = afterRelease().run(30, FAILING).run(40, { project: corrected }).report;
  expect(alerts).toMatchObject([{ fix: "tri rollback blog --to-revision 1" }]);
});

it("keeps the alert after an automatic rollback, and ends it after one by hand", () => {
  const after = (author: string): World =>
    afterRelease()
      .run(30, FAILING)
      .run(2, { project: { ...ROLLED_BACK, spec: { author } }, ...WORKING });
  const { state, report } = after(projectUser("blog"));
  expect([state, report.alerts]).toMatchObject(["Healthy", [{ summary: "the last release of blog was rolled back" }]]);
  expect(after("ann").report.alerts).toEqual([]);
});

it("names the rollback of a release that has recovered, despite one flood of errors before it", () => {
  const world = new World().run(0, { project: released(), routes: routesWith({ requests: 1e9, errors: 1e9 }) });
  world
    .run(1800, WORKING)
    .run(60, { project: project("Recovered", { revisions: [FIRST, entry(2, 1800)] }), ...FAILING });
  expect(world.report.alerts).toMatchObject([{ fix: "tri rollback blog --to-revision 1" }]);
});
