import { describe, expect, it } from "vitest";
import { generate, normalize, shrink } from "./generate.ts";
import { FEATURES, has } from "./project.ts";
import type { Scenario } from "./scenario.ts";

const SCENARIOS = Array.from({ length: 100 }, (_, seed) => generate(seed));

describe("generate", () => {
  it("returns one scenario for each seed, with at least ten possible steps", () => {
    expect(generate(7)).toEqual(SCENARIOS[7]);
    expect(new Set(SCENARIOS.map((one) => JSON.stringify(one))).size).toBe(SCENARIOS.length);
    for (const one of SCENARIOS) expect(normalize(one).steps.length).toBeGreaterThanOrEqual(10);
  });

  it("uses each action and feature, and a second project, in several of 100 seeds", () => {
    const used = SCENARIOS.map(({ projects, steps }) => [
      ...steps.flatMap((step) => [step.do, `project${step.project}`]),
      ...projects.flat().flatMap(({ features }) => features),
    ]);
    const actions =
      "up edit edit-mounted run exec restart stop start crash scale rename watch logs down sicken reboot project1";
    const isRare = (word: string): boolean => used.filter((words) => words.includes(word)).length < 8;
    expect([...actions.split(" "), ...FEATURES].filter(isRare)).toEqual([]);
  });
});

/** A planted difference: the last step restarts a project that has a volume. */
function differs({ projects, steps }: Scenario): boolean {
  const last = steps.at(-1);
  return (
    last?.do === "restart" && last.service === undefined && projects[last.project]!.some((it) => has(it, "volume"))
  );
}

function shrunk(scenario: Scenario, maxRuns: number) {
  const search = shrink(scenario, maxRuns);
  let next = search.next();
  let runs = 0;
  for (; !next.done; runs++) next = search.next(differs(next.value));
  return { ...next.value, runs };
}

describe("shrink", () => {
  const prefixes = SCENARIOS.flatMap((one) => one.steps.map((_, i) => ({ ...one, steps: one.steps.slice(0, i + 1) })));
  const failing = prefixes.filter(differs);

  it("leaves only the steps, services and features that a difference needs", () => {
    expect(failing.length).toBeGreaterThan(1);
    for (const { projects, steps } of failing.map((one) => shrunk(one, 30))) {
      expect(steps.map((step) => step.do)).toEqual(["up", "restart"]);
      expect(projects.flat().map(({ features }) => features)).toEqual([["volume"]]);
    }
  });

  it("stops at its limit with a scenario that still differs", () => {
    const result = shrunk(failing[0]!, 2);
    expect([result.runs, differs(result)]).toEqual([2, true]);
  });
});
