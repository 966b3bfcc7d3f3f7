/** Runs a scenario on both sides, and compares them after each step. */
import { sleep } from "@trireme/base";
import type { Finished } from "../e2e/process.ts";
import { Instance, parseLines } from "./instance.ts";
import type { Reboots } from "./reboots.ts";
import { type Scenario, type State, type Step, advance, commandOf, initialState, serviceOf } from "./scenario.ts";
import { JOINT, type Side } from "./sides.ts";
import { type Facts, type Mismatch, compare, isExcluded, isWantedRefusal } from "./wanted.ts";

export interface Both<T> {
  readonly docker: T;
  readonly trireme: T;
}

export interface Difference {
  /** The index of the step. */
  readonly at: number;
  readonly mismatches: readonly Mismatch[];
  /** What the commands of that step printed. */
  readonly output: string;
}

interface Project extends Both<Instance> {
  state: State;
}

type Outcome = Omit<Difference, "at">;

/** The pauses between observations double up to this time. Their number is the limit, so load extends the wait. */
const MAX_PAUSE_MS = 2_000;
const MAX_OBSERVATIONS = 100;
/** A mismatch is a difference once this many observations in a row have shown it. */
const LASTING = 16;

let projectCount = 0;

const onBoth = <T, R>({ docker, trireme }: Both<T>, act: (one: T) => Promise<R>) =>
  Promise.all([act(docker), act(trireme)]);

/** Observes until there is no mismatch, or a lasting one. */
async function converge(observe: () => Promise<Mismatch[]>): Promise<Mismatch[]> {
  let last = "";
  let repeats = 0;
  for (let i = 1; ; i++) {
    const found = await observe();
    repeats = JSON.stringify(found) === last && found.every(({ aspect }) => aspect !== "settled") ? repeats + 1 : 1;
    if (found.length === 0 || repeats === LASTING || i === MAX_OBSERVATIONS) return found;
    last = JSON.stringify(found);
    await sleep(Math.min(MAX_PAUSE_MS, 200 * 2 ** i));
  }
}

async function observe(
  project: Project,
  neighbour: Project | undefined,
  before: State,
  step: Step,
): Promise<Mismatch[]> {
  const { state } = project;
  const on = (side: keyof Both<Instance>) =>
    project[side].observe(state, neighbour && { instance: neighbour[side], state: neighbour.state });
  const trireme = await on("trireme");
  if (trireme === undefined) return [{ service: "", aspect: "settled", docker: undefined, trireme: "no" }];
  const docker = await on("docker");
  if (docker === undefined) return [{ service: "", aspect: "settled", docker: "no", trireme: undefined }];
  return compare(docker, trireme, before, step);
}

function factsOf({ code, stdout }: Finished, step: Step, service: string): Facts {
  const exit = code === 0 || ("code" in step && code === step.code) ? String(code) : "error";
  return Object.fromEntries(
    Object.entries({ exit, ...parseLines(stdout) }).map(([aspect, value]) => [`${service} ${aspect}`, value]),
  );
}

/** Runs a command of Trireme. If `up` stops to protect data, repeats it with the option that the error names. */
async function insist(trireme: Instance, args: readonly string[]): Promise<Finished> {
  const result = await trireme.command(args);
  const option = /--switch-volumes [\w-]+/.exec(result.stderr)?.[0].replace(" ", "=");
  const repeats = result.code !== 0 && args[0] === "up" && option !== undefined && !args.includes(option);
  return repeats ? insist(trireme, [...args, option]) : result;
}

/** Returns undefined after a wanted refusal. Docker then skips the step. */
async function runCommand(project: Project, step: Step, args: readonly string[]): Promise<Outcome | undefined> {
  const { state } = project;
  const trireme = await insist(project.trireme, args);
  if (trireme.code !== 0 && isWantedRefusal(trireme.stderr, state, step)) return undefined;
  const docker = await project.docker.command(args);
  const service = serviceOf(state, step)?.name ?? "";
  return {
    mismatches: compare(factsOf(docker, step, service), factsOf(trireme, step, service), state, step),
    output: `docker compose ${args.join(" ")}\n${docker.stderr}${docker.stdout}tri\n${trireme.stderr}${trireme.stdout}`,
  };
}

/** Docker's watch misses some changes, depending on timing. So an exact copy of the folder is accepted as well. */
async function runWatch(
  project: Project,
  service: string,
  changes: readonly string[],
  label: string,
): Promise<Outcome> {
  await using docker = project.docker.watch(service, label);
  await using trireme = project.trireme.watch(service, label);
  await onBoth({ docker, trireme }, (one) => one.started());
  for (const line of ["mkdir a; echo >a/c; echo >b", ...changes]) {
    await onBoth({ docker, trireme }, (one) => one.change(line));
    const local = await trireme.local();
    const mismatches = await converge(async () => {
      const wrong = (await trireme.synced()).find((tree) => tree !== local);
      return wrong === undefined
        ? []
        : [{ service, aspect: "synced", docker: (await docker.synced())[0], trireme: wrong }];
    });
    if (mismatches.some((one) => one.docker !== one.trireme))
      return { mismatches, output: `${line}\nlocal: ${local}\n${docker.output()}${trireme.output()}` };
  }
  return { mismatches: [], output: "" };
}

/** Unlike a start after a command, a restart that lags behind the other side's is a difference. */
async function runCrashes(project: Project, service: string, code: number, times = 1): Promise<Outcome> {
  for (let i = 1; i <= times; i++) {
    await onBoth(project, (one) => one.crash(service, code));
    const mismatches = await converge(async () => {
      const [docker, trireme] = await onBoth(project, (one) => one.running(service));
      if (docker === undefined) return [{ service, aspect: "settled", docker: "no", trireme }];
      return docker === trireme ? [] : [{ service, aspect: "restarted", docker, trireme }];
    });
    if (mismatches.length > 0) return { mismatches, output: `crash ${i}` };
  }
  return { mismatches: [], output: "" };
}

/** Also compares the whole project while the service is unhealthy. */
async function runSickness(project: Project, service: string, step: Step): Promise<Outcome> {
  const reach = (unhealthy: number) =>
    converge(async () => {
      const [docker, trireme] = await onBoth(project, (one) => one.health(service));
      const isReached = docker === trireme && docker === `${unhealthy} unhealthy, checked at the interval`;
      return isReached ? [] : [{ service, aspect: "health", docker, trireme }];
    });
  await onBoth(project, (one) => one.send(service, "sicken"));
  const mismatches = await reach(project.docker.containersOf(service).length);
  mismatches.push(...(await converge(() => observe(project, undefined, project.state, step))));
  await onBoth(project, (one) => one.send(service, "heal"));
  return { mismatches: mismatches.length > 0 ? mismatches : await reach(0), output: "" };
}

async function runReboot(projects: readonly Project[], step: Step, reboots: Reboots): Promise<Mismatch[]> {
  for (const { docker, state, trireme } of projects) for (const one of [docker, trireme]) one.begin(state);
  await reboots.next();
  // The rules also need the restart policies of the other project.
  const deployed = projects.flatMap(({ state }) => state.deployed);
  return converge(async () => {
    const found = projects.map((project) => {
      const neighbour = projects.find((one) => one !== project);
      return observe(project, neighbour, { ...project.state, deployed }, step);
    });
    return (await Promise.all(found)).flat();
  });
}

async function perform(project: Project, step: Step, label: string): Promise<Outcome | undefined> {
  const { state } = project;
  const service = serviceOf(state, step)?.name ?? "";
  const args = commandOf(state, step, label);
  if (step.do === "stop") {
    const names = service === "" ? state.file.map(({ name }) => name) : [service];
    for (const name of names) await onBoth(project, (one) => one.send(name, "linger", label));
  }
  if (args !== undefined) return runCommand(project, step, args);
  if (step.do === "watch") return runWatch(project, service, step.changes, label);
  if (step.do === "crash") return runCrashes(project, service, step.code, step.times);
  if (step.do === "sicken") return runSickness(project, service, step);
  return { mismatches: [], output: "" };
}

/** Returns the first difference, if there is one. */
export async function execute(
  sides: Both<Side>,
  reboots: Reboots,
  scenario: Scenario,
): Promise<Difference | undefined> {
  await using cleanup = new AsyncDisposableStack();
  cleanup.use(await reboots.enter());
  const network = `${JOINT}${++projectCount}`;
  await onBoth(sides, (one) => one.addNetwork(network, cleanup));
  const projects = scenario.projects.map((file): Project => {
    const identity = { name: `p${++projectCount}`, firstPort: 10_000 + 4 * (projectCount % 4_000), network };
    const both = { docker: new Instance(sides.docker, identity), trireme: new Instance(sides.trireme, identity) };
    cleanup.defer(async () => void (await onBoth(both, (one) => one.remove())));
    return { ...both, state: initialState(file) };
  });
  for (const [at, step] of scenario.steps.entries()) {
    if (step.do === "reboot") {
      const mismatches = await runReboot(projects, step, reboots);
      return mismatches.length > 0 ? { at, mismatches, output: "" } : undefined;
    }
    const project = projects[step.project]!;
    const before = project.state;
    const next = advance(before, step);
    // An earlier step that Trireme has refused may have made this one impossible.
    if (next === undefined || isExcluded(before, step)) continue;
    for (const one of [project.docker, project.trireme]) one.begin(next);
    const outcome = await perform(project, step, `step${at}`);
    if (outcome?.mismatches.length) return { ...outcome, at };
    if (outcome !== undefined) project.state = next;
    const neighbour = projects.find((one) => one !== project);
    const mismatches = await converge(() => observe(project, neighbour, before, step));
    if (mismatches.length === 0 && neighbour !== undefined) {
      for (const one of [neighbour.docker, neighbour.trireme]) one.begin(neighbour.state);
      mismatches.push(
        ...(await converge(() => observe(neighbour, project, neighbour.state, { do: "logs", project: step.project }))),
      );
    }
    if (mismatches.length > 0) return { at, mismatches, output: outcome?.output ?? "" };
    await onBoth(project, (one) => one.mark());
  }
  return undefined;
}
