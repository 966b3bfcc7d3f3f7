import { globSync } from "node:fs";
import { expect, it } from "vitest";
import { PURGE, SIDE_BY_SIDE } from "../e2e/schedule.ts";
import { PLACES } from "../guards/list.ts";
import { ROOT } from "./files.ts";
import { type Host, NEEDS, declaredNeeds, findObstacle } from "./needs.ts";
import { EMPTY, type Result } from "./results.ts";
import { repeatsOf, resume, select, verdictOf } from "./tiers.ts";

const steps = (...words: string[]) => select(words).stages.flat(2);
const items = (...words: string[]): string[] => steps(...words).flatMap((step) => step.items);
const full = items("full");
const release = items("release");
const rotation = items("rotation");

const passed = (item: string): Result => ({ ...EMPTY, item, passed: 1 });
const violated = (item: string): Result => ({ ...EMPTY, item, failures: ["lost a write"] });
const late = (item: string): Result => ({ ...EMPTY, item, failures: ["timeout"], isRepeatable: true });

it("runs every test file of the repository in full, release or rotation", () => {
  const files = globSync("**/*.test.ts", { cwd: ROOT, exclude: ["**/node_modules/**"] });
  const inTiers = [...full, ...release, ...rotation].filter((item) => item.endsWith(".test.ts"));
  expect(new Set(inTiers)).toEqual(new Set(files));
  expect(full.filter((item) => item.endsWith(".test.ts") && release.includes(item))).toEqual([PURGE]);
  expect(full).toEqual(expect.arrayContaining([...items(), ...SIDE_BY_SIDE]));
});

it("runs the tests of the guards in the short tier", () => {
  const short = items();
  const others = new Set(PLACES.map(({ test }) => test).filter((test) => !short.includes(test)));
  expect([...others]).toEqual(["deploy/patroni/kit.component.test.ts"]);
});

it("blocks a release with each test of storage and security", () => {
  expect([...full, ...release]).toEqual(expect.arrayContaining(items("e2e", "e2e/storage/", "e2e/security/")));
});

it.each(["examples/blog", "autoscaling", "prometheus", "rollouts-under-load", "machine-down", "tutorial"])(
  "blocks a release with the test %s of the mission",
  (name) => expect(release).toEqual(expect.arrayContaining(items("e2e", `${name}.test.ts`))),
);

it("leaves the test of project quotas, which most kernels skip, to rotation", () => {
  expect([...full, ...release]).not.toContain("test/integration/quotas.test.ts");
});

it("draws new seeds for a release, and never for the short tier or full", () => {
  const drawing = (...words: string[]): string[] =>
    steps(...words)
      .filter(({ suite, args }) => suite.name.startsWith("sim") && !args.some((arg) => /^--(ci$|first=)/.test(arg)))
      .map(({ suite }) => suite.name);
  expect(drawing()).toEqual([]);
  expect(drawing("full")).toEqual([]);
  expect(drawing("release")).toEqual(["sim-data"]);
});

it("runs the campaigns of a release one at a time, beside nothing but a simulation", () => {
  const beside = select(["release"]).stages.flatMap((lanes) => lanes.slice(1).flat());
  expect(beside.map(({ suite }) => suite.name)).toEqual(["sim-data"]);
});

it("divides a tier into shards, each of which removes its cluster", () => {
  const shards = [...items("full", "--shard", "1/2"), ...items("full", "--shard=2/2")];
  expect(shards.toSorted()).toEqual([...full, PURGE].toSorted());
});

it.each([
  ["full 12", "Unexpected argument"],
  ["full --shard 3/2", "must be K/N"],
  ["tidy manual nowhere", 'matches "nowhere"'],
])("rejects %s", (words, message) => expect(() => select(words.split(" "))).toThrow(message));

it("separates the files of a suite from its arguments", () => {
  const file = "test/tidy/manual.test.ts";
  expect(steps("tidy", `./${file}`)).toMatchObject([{ items: [file], args: [] }]);
  expect(steps("tidy", "-t", "x", "manual")).toMatchObject([{ items: [file], args: ["-t", "x"] }]);
  expect(steps("e2e", "--exhaustive", PURGE)).toMatchObject([{ items: [PURGE], args: ["--exhaustive"] }]);
});

it("resumes with the files that have no result or timed out, and never with a violation", () => {
  const step = { ...steps("e2e")[0]!, items: ["new", "good", "late", "wrong", PURGE] };
  const earlier = [passed("good"), late("late"), violated("wrong"), passed(PURGE)];
  expect(resume(step, (name) => earlier.find(({ item }) => item === name))).toMatchObject({
    items: ["new", "late", PURGE],
    kept: [passed("good"), violated("wrong")],
  });
  expect(resume(step, passed).items).toEqual([]);
  // The purge runs again to remove the cluster, but cannot undo its violation.
  expect(resume(step, (name) => (name === PURGE ? violated(name) : undefined)).kept).toEqual([violated(PURGE)]);
});

it("repeats each file that timed out alone, and then removes the cluster", () => {
  const step = { ...steps("e2e")[0]!, items: [PURGE, "good", "late", "later", "wrong"] };
  const repeated = (...results: Result[]) => repeatsOf(step, results).map((one) => one.items);
  expect(repeated(passed("good"), late("late"), late("later"), violated("wrong"))).toEqual([
    ["late"],
    ["later"],
    [PURGE],
  ]);
  expect(repeated(passed("good"), violated("wrong"))).toEqual([]);
  expect(repeated(late("late"), ...full.slice(0, 8).map(late))).toEqual([]);
  expect(repeatsOf(steps("sim")[0]!, [late("sim")])).toEqual([]);
});

it("declares no needs for a unit test", () => {
  expect(items("unit").filter((item) => declaredNeeds(item).length > 0)).toEqual([]);
});

it("declares needs only for tests that exist", () => {
  const all = [...full, ...release, ...rotation, "conformance"];
  expect(Object.keys(NEEDS).filter((key) => !all.some((item) => item.startsWith(key)))).toEqual([]);
});

it("installs no program for a test that lacks its privileges", () => {
  const host: Host = {
    isRoot: true,
    hasAccount: false,
    containerObstacle: () => ({ cause: "no capabilities", fix: "" }),
    missingPrograms: (names) => [...names],
  };
  expect(findObstacle(PURGE, host)).toEqual({ reason: "cannot create containers: no capabilities", programs: [] });
  expect(findObstacle("test/integration/bus.test.ts", host)?.programs).toEqual(["nats-server"]);
  expect(findObstacle("deploy/release/install.component.test.ts", host)?.reason).toBe("this user ID has no account");
});

it("calls a tier green only if every item has passed whole and at once", () => {
  const verdict = (check: Result | undefined) =>
    verdictOf("full", (_, item) => (item === "check" ? check : passed(item)));
  expect(verdict(passed("check"))).toMatch(/^the tier full has passed/);
  expect(verdict(violated("check"))).toMatch(/^warning: .*\n {2}failed: check$/);
  expect(verdict({ ...passed("check"), flaky: ["x"] })).toMatch(/^warning: .*\n {2}flaky: check$/);
  expect(verdict({ ...passed("check"), skipped: ["x"] })).toMatch(/skipped in check: x$/);
  expect(verdict(undefined)).toMatch(/1 of \d+ items did not run\n {2}fix: .* full --resume$/);
});
