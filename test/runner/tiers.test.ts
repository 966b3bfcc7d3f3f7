import { globSync } from "node:fs";
import { expect, it } from "vitest";
import { PURGE, ROOT } from "./files.ts";
import { type Host, NEEDS, findObstacle } from "./needs.ts";
import { EMPTY } from "./results.ts";
import { resume, select, verdictOf } from "./tiers.ts";

const steps = (...words: string[]) => select(words).stages.flat(2);
const items = (...words: string[]): string[] => steps(...words).flatMap((step) => step.items);
const full = items("full");

it("runs every test file of the repository but one once in the full tier", () => {
  const files = globSync("**/*.test.ts", { cwd: ROOT, exclude: ["**/node_modules/**"] });
  const scripts = [
    "bounds",
    "check",
    "differential",
    "faults",
    "fresh",
    "guards",
    "sim",
    "sim-control",
    "sim-projects",
  ];
  expect([...full, "test/machines/virtual-laptop.test.ts"].toSorted()).toEqual([...files, ...scripts].toSorted());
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

it("records only runs that equal those of the full tier", () => {
  const file = "test/tidy/manual.test.ts";
  expect(steps("tidy", `./${file}`)).toMatchObject([{ items: [file], args: [], isRecorded: true }]);
  expect(steps("tidy", "-t", "x", "manual")).toMatchObject([{ items: [file], args: ["-t", "x"], isRecorded: false }]);
  expect(steps().flatMap(({ suite, isRecorded }) => (isRecorded ? [] : suite.name))).toEqual([
    "chaos",
    "sim-projects",
    "sim",
  ]);
});

it("resumes with the files whose last run did not pass", () => {
  const step = { ...steps("e2e")[0]!, items: ["new", "repaired", "broken", PURGE] };
  const passed = (item: string) => ({ ...EMPTY, item, passed: 1 });
  const failed = (item: string) => ({ ...EMPTY, item, failures: ["x"] });
  const earlier = [failed("repaired"), passed("broken"), passed(PURGE), passed("repaired"), failed("broken")];
  expect(resume(step, earlier)).toMatchObject({ items: ["new", "broken", PURGE], kept: [passed("repaired")] });
  expect(resume(step, step.items.map(passed)).items).toEqual([]);
});

it("declares needs only for tests that exist", () => {
  const all = [...full, "conformance", "fuzz", "soak"];
  expect(Object.keys(NEEDS).filter((key) => !all.some((item) => item.startsWith(key)))).toEqual([]);
});

it("installs no program for a test that lacks its privileges", () => {
  const host: Host = {
    isRoot: true,
    containerObstacle: () => ({ cause: "no capabilities", fix: "" }),
    missingPrograms: (names) => [...names],
  };
  expect(findObstacle(PURGE, host)).toEqual({ reason: "cannot create containers: no capabilities", programs: [] });
  expect(findObstacle("test/integration/bus.test.ts", host)?.programs).toEqual(["nats-server"]);
  expect(items("unit", "libs/raft").flatMap((item) => findObstacle(item, host) ?? [])).toEqual([]);
});

it("calls a record green only if the last run of every item of the full tier has passed whole", () => {
  const [first, ...rest] = full.map((item) => ({ ...EMPTY, item, passed: 1 }));
  const failed = { ...first!, failures: ["x"] };
  expect(verdictOf("ab", [failed, first!, ...rest])).toMatch(/^the full tier has passed on these sources \(ab\)/);
  expect(verdictOf("ab", [first!, failed, ...rest])).toMatch(/^warning: .* items, 1 failed\n/);
  expect(verdictOf("ab", [{ ...first!, skipped: ["x"] }, ...rest])).toMatch(/1 skipped a test\nskipped in check: x$/);
  expect(verdictOf("ab", rest)).toContain("items, 1 did not run\n");
});
