/** Compares a command and its plan with the ledger. Pure; it uses no function of the controller or of libs/release. */
import type { Run } from "./ledger.ts";
import { brokenPromise } from "./promises.ts";
import {
  type Evidence,
  type Step,
  VISITORS_WAIT,
  announcesDowntime,
  appliedBy,
  earlierRuns,
  failedVisits,
  keptAddresses,
  mayFail,
  pageBefore,
  says,
  startedRuns,
} from "./step.ts";
import { MINUTE_MS, SCHEDULES, type Service, addressesOf, fewestPods, imageOf, mostPods, namesOf } from "./versions.ts";

/** Returns the servers and workers of both versions, each with the number of pods that both need. */
function lastingServices({ from, to }: Step): [string, number][] {
  const names = [...namesOf(to, "server"), ...namesOf(to, "worker")].filter((name) => name in from);
  return names.map((name) => [name, Math.min(fewestPods(from[name]!), mostPods(to[name]!))]);
}

const isRunOf = (run: Run, service: Service | undefined): boolean =>
  service !== undefined &&
  run.image === imageOf(service) &&
  run.version === service.version &&
  run.flaw === service.flaw;

function wrongOutcome({ outcome, to }: Evidence): string[] {
  const hasFlaw = Object.values(to).some(({ flaw, role }) => flaw !== undefined && role !== "job");
  return hasFlaw === (outcome === "released") ? [hasFlaw ? "it has succeeded" : "it has failed"] : [];
}

function unannouncedDowntime(step: Evidence): string[] {
  return keptAddresses(step).flatMap(([address]) => {
    const failed = failedVisits(step, address);
    if (failed.length === 0 || mayFail(step, address)) return [];
    const times = [failed[0]!, failed.at(-1)!].map(({ at }) => (at - step.startedAt) / 1000);
    return `${failed.length} requests for ${address} failed, after ${times.join(" to ")} s: ${failed[0]!.error}`;
  });
}

function unannouncedRestarts(step: Evidence): string[] {
  const restarted = lastingServices(step).filter(([name, needed]) => {
    const earlier = earlierRuns(step, name).filter(({ flaw }) => flaw === undefined);
    const left = earlier.filter(({ endedAt }) => endedAt > step.now);
    return !says(step, name, /^restarts/) && left.length < Math.min(needed, earlier.length);
  });
  const repeated = Object.keys({ ...step.from, ...step.to }).filter(
    (name) =>
      (step.to[name] ?? step.from[name])!.role === "task" &&
      !says(step, name, /^(?:new|runs again)/) &&
      startedRuns(step, name).length > 0,
  );
  return [...restarted.map(([name]) => `${name} has restarted`), ...repeated.map((name) => `${name} has run`)];
}

function missingPods(step: Evidence): string[] {
  return lastingServices(step).flatMap(([name, needed]) => {
    const counts = step.ledger.readySince(name, step.startedAt);
    const stopsFirst = [step.from, step.to].some((version) => version[name]!.order === "stop-first");
    const least = Math.min(needed, counts[0]!) - Number(stopsFirst);
    const fewest = Math.min(...counts);
    return fewest >= least || announcesDowntime(step, name) || says(step, name, VISITORS_WAIT)
      ? []
      : `${name} had ${fewest} ready pods, and needs ${least}`;
  });
}

function wrongPages(step: Evidence): string[] {
  if (step.outcome === "stays") return [];
  const applied = appliedBy(step);
  const owners = addressesOf(applied);
  return [...new Set([...addressesOf(step.from).keys(), ...addressesOf(step.to).keys()])].flatMap((address) => {
    const visit = step.ledger.visitsOf(address).findLast(({ at }) => at > step.endedAt);
    if (visit === undefined) return `${address} has had no visitor`;
    const owner = owners.get(address);
    const expected = owner && `${owner} ${applied[owner]!.version}`;
    const found = visit.page?.split(" ").slice(0, 2).join(" ");
    return found === expected ? [] : `${address} serves ${found ?? visit.error} instead of ${expected ?? "nothing"}`;
  });
}

function wrongContainers(step: Evidence): string[] {
  if (step.outcome === "stays") return [];
  const applied = appliedBy(step);
  const running = step.ledger.runsOf().filter(({ endedAt }) => endedAt > step.now);
  const strays = running.filter((run) => applied[run.service]?.role !== "job" && !isRunOf(run, applied[run.service]));
  const miscounted = [...namesOf(applied, "server"), ...namesOf(applied, "worker")].flatMap((name) => {
    const ready = step.ledger.readySince(name, step.now).at(-1)!;
    return ready >= fewestPods(applied[name]!) && ready <= mostPods(applied[name]!)
      ? []
      : `${name} has ${ready} ready pods`;
  });
  return [...strays.map(({ service, version }) => `version ${version} of ${service} still runs`), ...miscounted];
}

function lostData(step: Evidence): string[] {
  const before = addressesOf(step.from);
  return keptAddresses(step).flatMap(([address, service]) => {
    const { volume } = step.to[addressesOf(step.to).get(address) ?? ""] ?? {};
    const identifier = pageBefore(step, address)!.split(" ")[2];
    if (identifier === undefined || volume !== step.from[before.get(address) ?? ""]?.volume) return [];
    const pages = step.ledger.visitsOf(address).flatMap(({ at, page }) => (at >= step.startedAt && page) || []);
    const hasOtherData = pages.some((page) => (page.split(" ")[2] ?? identifier) !== identifier);
    return hasOtherData ? `${service} has other data in ${volume}` : [];
  });
}

/** Returns the forms that a job may have had between two times. During a command, it may have that of either version. */
function formsOf({ steps }: Evidence, job: string, since: number, until: number): (Service | undefined)[] {
  return steps.flatMap((step, i) => {
    if (step.startedAt > until || (steps[i + 1]?.startedAt ?? Infinity) < since) return [];
    return (since <= step.endedAt ? [step.from, step.to] : [appliedBy(step)]).map((version) => version[job]);
  });
}

/** A run belongs to the minute in which it starts. */
function wrongRuns(step: Evidence): string[] {
  const { ledger, now, steps } = step;
  const jobs = new Set(steps.flatMap(({ to }) => namesOf(to, "job")));
  const problems: string[] = [];
  for (let minute = Math.floor(steps[0]!.startedAt / MINUTE_MS); minute * MINUTE_MS <= now; minute++) {
    const at = minute * MINUTE_MS;
    const time = new Date(at).toISOString().slice(11, 16);
    const isDue = (form: Service | undefined): boolean => form !== undefined && SCHEDULES[form.schedule!](minute);
    for (const job of jobs) {
      const runs = ledger.runsOf(job).filter(({ startedAt }) => Math.floor(startedAt / MINUTE_MS) === minute);
      const forms = formsOf(step, job, at, at);
      // A command may remove the job before its container starts, and a run that hangs precludes the next one.
      const later = formsOf(step, job, at, at + MINUTE_MS / 2);
      const mustRun = forms.length > 0 && later.every((form) => isDue(form) && form!.flaw !== "hangs");
      const isStale = (run: Run): boolean => !formsOf(step, job, at, run.startedAt).some((form) => isRunOf(run, form));
      if (runs.length > Number(forms.some(isDue)) || runs.length < Number(mustRun))
        problems.push(`${job} has had ${runs.length} runs at ${time}`);
      else if (runs.some(isStale)) problems.push(`${job} has run another version at ${time}`);
    }
  }
  return problems;
}

const RULES: Readonly<Record<string, (step: Evidence) => string[]>> = {
  "a command fails if and only if its version has a flaw": wrongOutcome,
  "a site stays served, unless the plan announces downtime": unannouncedDowntime,
  "no edit takes needed pods away": missingPods,
  "nothing restarts or runs that the plan does not name": unannouncedRestarts,
  "a plan is true": (step) => step.plan.flatMap((sentence) => brokenPromise(step, sentence)),
  "visitors get the version that the command reports": wrongPages,
  "only the version that the command reports runs": wrongContainers,
  "a volume keeps its data": lostData,
  "a job runs at its time, and once": wrongRuns,
};

/** Returns the rules that a step violates. Those about the present state may hold a moment later. */
export function violationsOf(step: Evidence): string[] {
  return Object.entries(RULES).flatMap(([rule, check]) => check(step).map((detail) => `violated "${rule}": ${detail}`));
}
