/** What each sentence of a plan promises. Pure; it uses no function of libs/release. */
import { HOST_VARIABLE } from "@trireme/contracts";
import {
  type Evidence,
  type Sentence,
  VISITORS_WAIT,
  earlierRuns,
  failedVisits,
  keptAddresses,
  returnsWithDowntime,
  routedVersions,
  shownAddress,
  startedRuns,
} from "./step.ts";
import {
  MINUTE_MS,
  SCHEDULES,
  type Service,
  type Version,
  addressesOf,
  environmentOf,
  imageOf,
  mostPods,
  namesOf,
} from "./versions.ts";

interface Claim {
  readonly step: Evidence;
  /** The subject of the sentence, and its service in both versions. */
  readonly name: string;
  readonly old: Service | undefined;
  readonly next: Service | undefined;
  /** The groups of the sentence's pattern. */
  readonly words: readonly string[];
}

/** How a plan shows the value of a key. */
const SHOWN: Readonly<Record<string, (service: Service) => string | undefined>> = {
  image: (service) => imageOf(service).split(":")[1],
  ports: ({ port, published }) => (published === undefined ? undefined : `${published}:${port}`),
  hosts: ({ host }) => host,
  volumes: ({ volume }) => volume && `${volume}:/data`,
  replicas: ({ autoscale, replicas = 1 }) => (autoscale ? `${autoscale.min} to ${autoscale.max}` : `${replicas}`),
  schedule: ({ schedule }) => schedule,
};

/** For each setting that a plan names without its value, the keys of the file from which it follows. */
const CAUSES: Readonly<Record<string, (service: Service, version: Version) => unknown>> = {
  healthcheck: ({ host, port, published }) => (host ?? published) && port,
  "container ports": ({ host, port, published }) => (published ?? host === undefined) && port,
  depends_on: (_, version) => namesOf(version, "task"),
  resources: ({ autoscale }) => autoscale === undefined,
};

function differs({ next, old, step }: Claim, read: (service: Service, version: Version) => unknown): boolean {
  return Boolean(old && next) && JSON.stringify(read(old!, step.from)) !== JSON.stringify(read(next!, step.to));
}

function isVariableChanged({ name, next, old, words: [variable, how] }: Claim): boolean {
  const [before, after] = [old, next].map(
    (service) => service && (variable === HOST_VARIABLE ? service.host : environmentOf(name, service)[variable!]),
  );
  return before !== after && how === (before === undefined ? "added" : after === undefined ? "removed" : "changed");
}

function isValueChanged({ name, next, old, step, words: [key, from, to] }: Claim): boolean {
  const shown = (service: Service | undefined): string => (service && SHOWN[key!]!(service)) ?? "none";
  const earlier = key === "hosts" || key === "ports" ? routedVersions(step) : [step.from];
  if (old === undefined || next === undefined) return false;
  // An old published port that has stayed also leads to the container port of the failed version.
  const routed = earlier.map((version) => version[name]);
  const forms = [...routed, ...routed.map((service) => service && { ...old, published: service.published })];
  return to === shown(next) && forms.some((service) => from === shown(service));
}

/** Whether a release has replaced each container of a service. A failed release may have left those that it needs. */
function isReplaced({ name, step }: Claim): boolean {
  if (step.outcome !== "released" || step.steps.at(-2)?.outcome === "stays") return true;
  return earlierRuns(step, name).every(({ endedAt }) => endedAt <= step.now);
}

const isServed = ({ name, step }: Claim): boolean =>
  returnsWithDowntime(step, name) ||
  keptAddresses(step).every(([address, owner]) => owner !== name || failedVisits(step, address).length === 0);

/**
 * Whether the old containers had ended when the first new one started. That is what the downtime is for, unless the
 * service may have several replicas anyway.
 */
function stopsFirst({ name, next, step }: Claim): boolean {
  if (next !== undefined && mostPods(next) > 1) return true;
  // The container of a failed version that has stayed may restart meanwhile.
  const own = startedRuns(step, name).filter(({ flaw }) => flaw === undefined || flaw === next?.flaw);
  const firstStart = Math.min(...own.map(({ startedAt }) => startedAt));
  return earlierRuns(step, name).every(({ endedAt }) => endedAt <= firstStart);
}

function stopsBeforeSuccessor({ name, next, step, words: [successor] }: Claim): boolean {
  const firstStart = Math.min(...startedRuns(step, successor!).map(({ startedAt }) => startedAt));
  return next === undefined && earlierRuns(step, name).every(({ endedAt }) => endedAt <= firstStart);
}

/** Whether a task has run once, and has ended before a new version of a server started. */
function runsOnceAndFirst({ name, next, step }: Claim): boolean {
  const runs = startedRuns(step, name);
  if (next?.role !== "task" || runs.length > 1) return false;
  if (runs.length === 0) return step.outcome !== "released";
  const updated = namesOf(step.to, "server").filter((one) => step.from[one]?.version !== step.to[one]!.version);
  return updated.every((server) =>
    startedRuns(step, server).every(
      (run) => run.version !== step.to[server]!.version || run.startedAt >= runs[0]!.endedAt,
    ),
  );
}

/** Whether the previous step has returned from another form of a task. A return leaves such a task out. */
function wasLeftOut({ name, old, step }: Claim): boolean {
  const previous = step.steps.at(-2);
  if (old?.role !== "task" || previous === undefined) return false;
  const hasReturned = previous.command.startsWith("tri rollback") || previous.outcome === "undone";
  return hasReturned && JSON.stringify(previous.from[name]) !== JSON.stringify(previous.to[name]);
}

function isNew(claim: Claim): boolean {
  const { next, old, words } = claim;
  if (next === undefined || (old !== undefined && !wasLeftOut(claim))) return false;
  const isShown = words[0] === imageOf(next) && words[1] === SHOWN["ports"]!(next);
  return isShown && (next.role !== "task" || runsOnceAndFirst(claim));
}

function movesFromAnother({ name, step, words }: Claim): boolean {
  const address = [...addressesOf(step.to).keys()].find((one) => shownAddress(one) === words[0]) ?? "";
  const hasAnother = routedVersions(step).some((version) => (addressesOf(version).get(address) ?? name) !== name);
  return addressesOf(step.to).get(address) === name && hasAnother;
}

/** Whether a time is the next one of a schedule. The rule for jobs checks that the run takes place. */
function isNextRun({ next, step, words: [day, time] }: Claim): boolean {
  const isDue = SCHEDULES[next!.schedule!];
  const announced = Date.parse(`${day}T${time}Z`) / MINUTE_MS;
  const following = [1, 2].map((minutes) => Math.floor(step.endedAt / MINUTE_MS) + minutes);
  const skipsOne = following.some((minute) => minute < announced && isDue(minute));
  return isDue(announced) && announced * MINUTE_MS > step.startedAt && !skipsOne;
}

const hasVolume = (version: Version, subject: string): boolean =>
  Object.values(version).some(({ volume }) => `volume ${volume}` === subject);

/** A rollback that leaves out a removed task still creates its other objects. Their subjects end with its name. */
function isNewObject({ name, step: { command, from, to } }: Claim): boolean {
  const owner = name.split(" ").at(-1)!;
  const isOfTask = command.startsWith("tri rollback") && to[owner]?.role === "task" && !(owner in from);
  return isOfTask || (hasVolume(to, name) && !hasVolume(from, name));
}

/** The rules of `oracle.ts` check the state after a release, and what the plan does not announce. */
const PROMISES: readonly (readonly [RegExp, (claim: Claim) => boolean])[] = [
  [/^restarts, without downtime$/, (claim) => isServed(claim) && isReplaced(claim)],
  [/^restarts, with downtime(?:[;:] .*)?$/, (claim) => stopsFirst(claim) && isReplaced(claim)],
  [VISITORS_WAIT, (claim) => stopsFirst(claim) && isReplaced(claim)],
  [/^restarts$/, isReplaced],
  [/^(port \d+|\S+\/) moves with downtime, because .+$/, movesFromAnother],
  [/^runs again$/, runsOnceAndFirst],
  [/^changes from its next run on$/, ({ next }) => next?.role === "job"],
  [/^next run (\S+) (\S+) UTC(?:; a run of the old version that has not ended by then is stopped)?$/, isNextRun],
  [/^new, image ([^,]+)(?:, ports (\S+))?$/, isNew],
  [/^to be removed$/, ({ name, next, step }) => !next && routedVersions(step).some((version) => name in version)],
  [/^stops before (\S+) starts, with downtime$/, stopsBeforeSuccessor],
  [/^new$/, isNewObject],
  [/^removed, with its data$/, ({ name, step }) => !hasVolume(step.to, name) && step.command.includes("--volumes")],
  [/^environment (\w+) (added|changed|removed)$/, isVariableChanged],
  [new RegExp(`^(${Object.keys(SHOWN).join("|")}) (.+) -> (.+)$`), isValueChanged],
  [new RegExp(`^(${Object.keys(CAUSES).join("|")}) changed$`), (claim) => differs(claim, CAUSES[claim.words[0]!]!)],
  [
    /^order (?:start-first -> stop-first|stop-first -> start-first)$/,
    (claim) => differs(claim, ({ autoscale, order, replicas, volume }) => [autoscale, order, replicas, volume]),
  ],
  [/^settings changed \(.+\)$/, (claim) => differs(claim, (service) => service)],
  [/^stays ended after an error, since it has no `restart`$/, ({ next }) => (next?.restart ?? "no") === "no"],
];

/** Returns why a sentence of a plan was not true. A sentence without a row in the table is never true. */
export function brokenPromise(step: Evidence, { subject: name, text }: Sentence): string[] {
  const [pattern, holds] = PROMISES.find(([one]) => one.test(text)) ?? [];
  if (pattern === undefined || holds === undefined) return [`the oracle has no promise for "${name}: ${text}"`];
  const claim = { step, name, old: step.from[name], next: step.to[name], words: pattern.exec(text)!.slice(1) };
  return holds(claim) ? [] : [`"${name}: ${text}" was not true`];
}
