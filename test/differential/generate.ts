/** Generates and shrinks scenarios. Pure. */
import { type Prng, createPrng } from "@trireme/base";
import { FEATURES, type Feature, type Service, has, isValid } from "./project.ts";
import { type Action, type Scenario, type Step, advance, initialState } from "./scenario.ts";
import { isExcluded } from "./wanted.ts";

export const MIN_STEPS = 12;
/** By project. The names differ, because a name that two services on a network have may resolve to either. */
const NAMES = [
  ["db", "web", "job_runner"],
  ["cache", "api"],
];
/** These features interact with the most steps. */
const FAVOURED: readonly Feature[] = ["environment", "volume", "depends", "restartsWith", "watch", "watch"];
/** These features decide what two projects reach of each other. */
const BETWEEN_PROJECTS: readonly Feature[] = ["joined", "joined", "loopback", "port", "gateway"];
/** These features decide what happens over time. */
const OVER_TIME: readonly Feature[] = ["always", "always", "onFailure", "never", "healthcheck", "healthcheck"];
/** Kubernetes' backoff would delay the last restart by 40 s, and Docker's by less than a second. */
const CRASHES = 4;
const PATHS = ["a", "a", "b", "b", "a/c", "b/d/e", "'f ä'", "./-g", ".h", "i.log"];

const pick = <T>(prng: Prng, items: readonly T[]): T => items[prng.int(0, items.length - 1)]!;
const times = <T>(length: number, create: (index: number) => T): T[] => Array.from({ length }, (_, i) => create(i));

function randomService(prng: Prng, id: number, name: string, hasNeighbour: boolean): Service {
  const features = [
    ...times(prng.int(2, 8), () => pick(prng, [...FEATURES, ...FAVOURED])),
    ...times(hasNeighbour ? 2 : 0, () => pick(prng, BETWEEN_PROJECTS)),
    pick(prng, OVER_TIME),
  ];
  const service = { id, name, value: 0, features: [...new Set(features)] };
  return isValid(service) ? service : randomService(prng, id, name, hasNeighbour);
}

/** A change may fail, such as the move of a missing file. It then fails on both sides. */
function randomChange(prng: Prng, index: number): string {
  const path = pick(prng, PATHS);
  const other = pick(prng, PATHS);
  return pick(prng, [
    `echo ${index} >>${path}`,
    `echo ${index} >new; mv new ${path}`,
    `rm -rf ${path}; echo ${index} >${path}`,
    `rm -rf ${path}; mkdir -p ${path}; echo ${index} >${path}/c`,
    `rm -rf ${path}; ln -s ${other} ${path}`,
    `rm -rf ${path}`,
    `mkdir -p ${path}`,
    `mv ${path} ${other}`,
    `chmod 700 ${path}`,
  ]);
}

function randomSteps(prng: Prng, projects: Scenario["projects"]): Step[] {
  const project = prng.int(0, projects.length - 1);
  const { id: service } = pick(prng, projects[project]!);
  const some = (...flags: string[]): string[] => flags.filter(() => prng.int(0, 2) === 0);
  const all = (action: Action): Step => ({ ...action, project });
  const one = (action: Action): Step => ({ ...action, project, service });
  const any = (action: Action): Step => pick(prng, [all, one, one])(action);
  const up = all({ do: "up", flags: some("--remove-orphans") });
  const andOften = (first: Step, next: Step): Step[] => (prng.int(0, 2) === 0 ? [first] : [first, next]);
  const flags = some("--env=X_PLAIN=given", "--workdir=/bin", "--user=1002");
  const code = pick(prng, [0, 0, 7]);
  const watch = one({ do: "watch", changes: times(prng.int(3, 8), (index) => randomChange(prng, index)) });
  const resume = any({ do: pick(prng, ["start", "restart", "up"] as const) });
  return pick(prng, [
    [up],
    [one({ do: "up", flags: some("--no-deps") })],
    andOften(one({ do: "edit" }), up),
    andOften(one({ do: "edit", feature: pick(prng, FEATURES) }), up),
    andOften(one({ do: "edit", feature: pick(prng, projects[project]![service]!.features) }), up),
    andOften(all({ do: "edit-mounted" }), resume),
    andOften(one({ do: "rename" }), all({ do: "up", flags: pick(prng, [[], ["--remove-orphans"]]) })),
    andOften(all({ do: "down", flags: some("--volumes", "--remove-orphans") }), up),
    andOften(any({ do: "stop" }), resume),
    andOften(one({ do: "crash", code: pick(prng, [0, 1, 1, 137]) }), resume),
    [any({ do: "restart" })],
    [one({ do: "run", flags: [...flags, ...some("--no-deps")], code })],
    [one({ do: "exec", flags, code })],
    [one({ do: "scale", replicas: pick(prng, [0, 1, 2, 2, 3]) })],
    [one({ do: "logs" })],
    [watch],
    [watch],
  ]);
}

/** Returns a series of crashes or of failing checks. A scenario has only one, since it takes long. */
function randomSeries(prng: Prng, projects: Scenario["projects"]): Step {
  const project = prng.int(0, projects.length - 1);
  const service = pick(prng, projects[project]!);
  const action: Action = has(service, "healthcheck")
    ? { do: "sicken" }
    : { do: "crash", code: pick(prng, [0, 1, 1]), times: CRASHES };
  return { ...action, project, service: service.id };
}

/** Drops the steps that are not possible at their place, or that lead to a wanted difference of lasting effect. */
export function normalize({ projects, steps }: Scenario): Scenario {
  const states = projects.map(initialState);
  const isPossible = (step: Step): boolean => {
    const state = states[step.project]!;
    const next = state.file.length === 0 ? undefined : advance(state, step);
    if (next === undefined || isExcluded(state, step)) return false;
    states[step.project] = next;
    return true;
  };
  return { projects, steps: steps.filter(isPossible) };
}

export function generate(seed: number): Scenario {
  const prng = createPrng(seed);
  const sizes = pick(prng, [[1], [2], [2], [3], [1, 1], [2, 1], [1, 2]]);
  const projects = sizes.map((size, project) =>
    times(size, (id) => randomService(prng, id, NAMES[project]![id]!, sizes.length > 1)),
  );
  let steps: readonly Step[] = projects.map((_, project) => ({ do: "up", project }));
  steps = [...steps, randomSeries(prng, projects)];
  while (steps.length < MIN_STEPS - 1)
    ({ steps } = normalize({ projects, steps: steps.concat(randomSteps(prng, projects)) }));
  return { projects, steps: [...steps, { do: "reboot", project: 0 }] };
}

/** Returns copies of a list that lack a part of it, the shortest first. */
function shorter<T>(list: readonly T[]): T[][] {
  const lists: T[][] = [];
  for (let size = list.length; size > 0; size >>= 1)
    for (let at = 0; at + size <= list.length; at += size) lists.push(list.toSpliced(at, size));
  return lists;
}

function simplerSteps(step: Step): Step[] {
  if (step.do === "watch") return shorter(step.changes).map((changes) => ({ ...step, changes }));
  return "flags" in step ? shorter(step.flags).map((flags) => ({ ...step, flags })) : [];
}

const simplerServices = (one: Service): Service[] => shorter(one.features).map((features) => ({ ...one, features }));

const withOneOf = <T>(list: readonly T[], variants: (item: T) => readonly T[]): T[][] =>
  list.flatMap((item, at) => variants(item).map((variant) => list.with(at, variant)));

function candidatesOf(scenario: Scenario): Scenario[] {
  const { projects, steps } = scenario;
  const last = steps.slice(-1);
  // The first and the last step are the least likely to be needless.
  const fewer = [...shorter(steps.slice(1, -1)).map((rest) => [steps[0]!, ...rest, ...last]), steps.slice(1)];
  return [
    ...withOneOf(projects, shorter).map((one) => ({ projects: one, steps })),
    ...fewer.map((one) => ({ projects, steps: one })),
    ...withOneOf(projects, (file) => withOneOf(file, simplerServices)).map((one) => ({ projects: one, steps })),
    ...withOneOf(steps, simplerSteps).map((one) => ({ projects, steps: one })),
  ]
    .map(normalize)
    .filter((one) => one.steps.at(-1)?.do === last[0]?.do);
}

/**
 * Shrinks a scenario whose last step shows a difference. Yields at most `maxRuns` candidates, receives for each whether
 * it still shows the difference, and returns the smallest that did.
 */
export function* shrink(scenario: Scenario, maxRuns: number): Generator<Scenario, Scenario, boolean> {
  const tried = new Set<string>();
  let smallest = scenario;
  while (tried.size < maxRuns) {
    const candidate = candidatesOf(smallest).find((one) => !tried.has(JSON.stringify(one)));
    if (candidate === undefined) break;
    tried.add(JSON.stringify(candidate));
    if (yield candidate) smallest = candidate;
  }
  return smallest;
}
