/** The steps that check a version against the API, make room for it and apply it. Pure. */
import {
  COMPLETED,
  type HorizontalPodAutoscaler,
  type Ingress,
  type Job,
  type KubeObject,
  type Pod,
  type ProjectProblem,
  controllerOf,
  isConditionTrue,
  restartPatch,
} from "@trireme/api";
import { interimForms, restrictionProblems, shieldingMembers } from "@trireme/compose";
import { isPodCompleted, nameInFile, openings, startsFirst } from "@trireme/contracts";
import {
  type Release,
  asMember,
  conflicts,
  dependentsOf,
  hasChangedNothing,
  hasEnded,
  idOf,
  isAwaited,
  isEntrance,
  isRequested,
  isReturn,
  isRolledOut,
  type Running,
  nodeDownProblems,
  ownerOf,
  planTasks,
  runsAgain,
  selectedObjects,
  serviceNames,
  keepsOldPods,
  undeclaredConflict,
  workloadNames,
} from "@trireme/release";
import { checkedSites, lostSites, servesAny } from "./endpoints.ts";
import { fail } from "./failure.ts";
import { completedTasksOf, unapplied, withRejection, withoutRequested } from "./history.ts";
import { notDeleted, removedMembers } from "./prune.ts";
import {
  type Decision,
  type InRelease,
  RECHECK_MS,
  REFUSED_MS,
  abandonedAmong,
  advance,
  finish,
  timeBudget,
  withProblems,
  withoutInheritedSwitch,
} from "./release.ts";
import { stamp } from "./verify.ts";

/** The response to a server-side apply, or to its dry run. */
export interface Attempt {
  readonly object: KubeObject;
  /**
   * `unchanged`: at most the strategy differs. `replaced`: an immutable field differs. `unavailable`: the same request
   * may succeed later.
   */
  readonly result: "changed" | "unchanged" | "replaced" | "rejected" | "unavailable";
  readonly before?: KubeObject | undefined;
  readonly after?: KubeObject;
  readonly message?: string;
}

/** How long a request is repeated while the API or one of its webhooks is unavailable. */
export const UNAVAILABLE_MS = 60_000;
export const RETRY_MS = 200;
/** How often a release that has timed out checks for the end of its deletions. */
const OVERDUE_RECHECK_MS = 10_000;
const TERMINATING_FIX = "if the node of its pod is down, start or recover that node";

export const appliedObjects = ({ version, release }: Pick<InRelease, "version" | "release">): KubeObject[] =>
  selectedObjects(version.objects, release.skipped);

/** Returns the times of restart that a release gives to workloads, by name. */
export function restartsOf({ project, release }: Pick<InRelease, "project" | "release">): Map<string, string> {
  const before = Object.entries(release.baseline.restartedAt ?? {});
  if (release.kind === "AutomaticRollback") return new Map(before);
  const requested = before.filter(([name]) => project.spec.restartServices?.includes(name));
  return new Map(requested.map(([name]) => [name, new Date(release.startedAt).toISOString()]));
}

const isAmong = (names: readonly string[] | undefined, object: KubeObject): boolean =>
  (isRolledOut(object) || object.kind === "CronJob") && (names?.includes(object.metadata.name) ?? false);

type Present = Pick<Running, "members" | "pods">;

const formsIn = (state: InRelease, { members, pods }: Present) =>
  interimForms({ before: members, after: membersAfter(state, members), pods });

/** Returns the objects that are applied now. `present` is needed if the release has deferred objects. */
export function dueObjects(state: InRelease, present?: Present): KubeObject[] {
  const { deferred = [], held, omitted } = state.release;
  const forms = present && formsIn(state, present);
  return appliedObjects(state)
    .filter((one) => !isAmong(held, one) && !isAmong(omitted, one))
    .flatMap((one) => (deferred.includes(idOf(one)) && forms?.has(idOf(one)) ? (forms.get(idOf(one)) ?? []) : one));
}

/** Whether this release has applied a workload before it came back to `Plan`. */
const wasApplied = ({ release }: InRelease, workload: KubeObject): boolean =>
  release.stamps?.[idOf(workload)] !== undefined;

export interface Attempted extends InRelease {
  readonly attempts: readonly Attempt[];
}

export const isRetried = ({ attempts, stepMs }: Attempted): boolean =>
  stepMs < UNAVAILABLE_MS && attempts.some(({ result }) => result === "unavailable");

export function rejections({ attempts }: Attempted): ProjectProblem[] {
  return attempts.flatMap(({ object: { kind = "", metadata }, message }) =>
    message === undefined ? [] : { id: "invalid-request", message, kind, name: metadata.name },
  );
}

/** A renamed database must not start beside the old one, which stays as an orphan. */
function orphanConflicts(state: InRelease, members: readonly KubeObject[]): ProjectProblem[] {
  if (state.project.spec.removeOrphans || state.release.kind === "AutomaticRollback") return [];
  const objects = appliedObjects(state);
  const declared = { services: [...(state.version.declared ?? []), ...serviceNames(objects)], volumes: [] };
  return [undeclaredConflict(members.map(asMember), { declared, objects }) ?? []].flat();
}

function membersAfter(state: InRelease, members: readonly KubeObject[]): KubeObject[] {
  const objects = appliedObjects(state);
  const gone = new Set([...objects, ...removedMembers(state, members)].map(idOf));
  return [...objects, ...members.filter((one) => !gone.has(idOf(one)))];
}

/**
 * Returns the workloads that wait for a task, if one of them stops first. The new pods of the others are held by their
 * scheduling gate, but its old pod would be gone by then. A scheduled service is always held, since a run that waits at
 * its gate would outlast a rollback.
 */
function heldWorkloads(planned: Attempted, members: readonly KubeObject[], replaced: readonly KubeObject[]): string[] {
  const objects = appliedObjects(planned);
  const tasks = planned.attempts.flatMap(({ before, object, result }) => {
    if (!isAwaited(object, objects) || wasApplied(planned, object)) return [];
    const isDone = result === "unchanged" && isConditionTrue((before as Job).status, "Complete");
    return isDone && !replaced.includes(before!) ? [] : object.metadata.name;
  });
  const waiting = dependentsOf(tasks, objects);
  // The dependencies of manifests can form a cycle.
  if (tasks.every((name) => waiting.includes(name))) return [];
  const changing = planned.attempts.flatMap(({ object, result }) =>
    result !== "unchanged" && isAmong(waiting, object) ? object : [],
  );
  const stops = (object: KubeObject): boolean =>
    !["CronJob", "Job"].includes(object.kind!) &&
    !startsFirst(object) &&
    members.some((one) => isAmong([object.metadata.name], one));
  if (changing.some(stops)) return waiting;
  return changing.flatMap(({ kind, metadata }) => (kind === "CronJob" ? metadata.name : []));
}

type Planned = Attempted & Running;

/** Only the first plan of a request can refuse it before anything has stopped. */
function blockedByNodes(planned: Planned): ProjectProblem[] {
  const { attempts, release } = planned;
  if (release.step !== "Plan" || !isRequested(release)) return [];
  const restarted = [...restartsOf(planned).keys()];
  return nodeDownProblems(planned, attempts, { isRollback: release.kind === "Rollback", restarted });
}

/** The version of a return already has the restrictions. A dry run also shows those that were added by hand. */
function lostRestrictions(planned: Planned): ProjectProblem[] {
  const { attempts, members, release } = planned;
  if (isReturn(release)) return [];
  const results = new Map(attempts.map(({ after, object }) => [idOf(object), after]));
  const after = membersAfter(planned, members).map((one) => results.get(idOf(one)) ?? one);
  return restrictionProblems(members, after);
}

export function decidePlan(planned: Planned): Decision {
  const { attempts, members, project, release } = planned;
  if (isRetried(planned)) return { recheckMs: RETRY_MS };
  const isRollback = release.kind === "Rollback";
  const rejected = rejections(planned);
  const obstacles = [...rejected, ...orphanConflicts(planned, members)];
  if (rejected.length === 0) obstacles.push(...lostRestrictions(planned));
  if (rejected.length === 0)
    obstacles.push(...lostSites(members, membersAfter(planned, members)), ...blockedByNodes(planned));
  if (obstacles.length > 0) {
    // A restore precedes this plan. It has stopped workloads and replaced the data, which the history must show.
    const hasRestored = release.step === "Replan" && project.spec.restore !== undefined;
    if (hasRestored || !hasChangedNothing(release)) return fail(planned, obstacles);
    return {
      status: finish(planned, "Failed", "nothing was applied", {
        revisions: isRollback || project.spec.restore ? unapplied(project) : withoutRequested(project),
        problems: withProblems(project, obstacles),
      }),
    };
  }
  const { revisions: stored = [] } = project.status ?? {};
  const history = isRollback ? withRejection(stored) : stored;
  // A second plan must not repeat the tasks that this release has run.
  const applied = attempts.flatMap(({ object }) => (wasApplied(planned, object) ? object.metadata.name : []));
  const isEarlier = (name: string): boolean => !applied.includes(name);
  const { due, omitted, repeated } = planTasks({
    objects: planned.version.objects,
    dryRuns: attempts,
    completed: completedTasksOf(history).filter(isEarlier),
    due: (project.status?.dueTasks ?? []).filter(isEarlier),
    isRollback: isReturn(release),
  });
  // Any other workload gets new pods in place, since its deletion would wait for a node that is down.
  const jobs = members
    .filter((one) => one.kind === "Job" && isAmong(repeated, one))
    .map(({ metadata }) => metadata.name);
  const leftBehind = attempts.flatMap(({ before, object, result }) =>
    before !== undefined && result !== "unchanged" && isAmong(omitted, object) ? object.metadata.name : [],
  );
  const { gatedServices, ...next } = planWorkloads({
    ...planned,
    attempts: attempts.filter(({ object }) => !isAmong(omitted, object)),
    release: {
      ...withoutInheritedSwitch(release),
      omitted: [...omitted],
      changed: [...release.changed, ...repeated, ...leftBehind],
      stale: [...(release.stale ?? []), ...jobs],
    },
  });
  // The data may have been restored since the tasks of a newer revision ran.
  const isForward =
    isRollback && !project.spec.restore && history.at(-1)!.revision > (history.at(-2)?.revision ?? Infinity);
  // The workloads of the tasks that an earlier plan has omitted are gone, so this one cannot tell which are due.
  const stillDue = (project.status?.dueTasks ?? []).filter((name) => release.omitted?.includes(name));
  const dueTasks = [...new Set([...due, ...stillDue, ...(isForward ? omitted : [])])];
  return { status: advance(planned, next, { dueTasks, gatedServices, revisions: history }) };
}

/**
 * Returns the objects of the services that are deleted before a new one starts, and of those new ones. Their routes do
 * not wait, since the old route would lead to no pod, also after a failure of the release.
 */
function handedOver(planned: Planned, starting: readonly KubeObject[]): KubeObject[] {
  const { members } = planned;
  const present = serviceNames(members.filter(isRolledOut));
  const added = starting.filter((one) => isRolledOut(one) && !present.includes(ownerOf(one) ?? ""));
  const leaving = removedMembers(planned, members).filter(isRolledOut);
  const workloads = workloadNames(starting);
  const pairs = leaving.flatMap((old) => added.flatMap((next) => (conflicts(old, next, workloads) ? [old, next] : [])));
  const names = serviceNames(pairs);
  return [...members, ...starting].filter((one) => names.includes(ownerOf(one) ?? ""));
}

/**
 * Returns those of the `waiting` objects that are not handed over. All of them wait if the mix of old and new routes
 * would open a path that the version restricts.
 */
function deferredAmong(waiting: string[], planned: Planned, starting: readonly KubeObject[]): string[] {
  const immediate = handedOver(planned, starting).map(idOf);
  const deferred = waiting.filter((id) => !immediate.includes(id));
  if (deferred.length === waiting.length) return waiting;
  const ingressesOf = (objects: readonly KubeObject[]) => objects.filter(({ kind }) => kind === "Ingress") as Ingress[];
  const after = ingressesOf(membersAfter(planned, planned.members));
  const staying = ingressesOf(planned.members).filter((one) => deferred.includes(idOf(one)));
  const mixed = [...staying, ...after.filter((one) => !deferred.includes(idOf(one)))];
  return openings(after, mixed).length > 0 ? waiting : deferred;
}

/** A removed service serves until the verdict, and keeps its autoscaler for that long. */
function scalesRemovedService(member: KubeObject, objects: readonly KubeObject[]): boolean {
  if (member.kind !== "HorizontalPodAutoscaler") return false;
  const { name } = (member as HorizontalPodAutoscaler).spec.scaleTargetRef;
  return !objects.some((one) => isAmong([name], one));
}

/** Returns the next step of an accepted plan: which members go first, which objects wait, and which pods are gated. */
function planWorkloads(planned: Planned): Release & { readonly gatedServices: string[] } {
  const { attempts, members, release, version } = planned;
  const objects = appliedObjects(planned);
  const arriving = attempts.flatMap(({ object, result }) => (result === "unchanged" ? [] : object));
  const replaced = attempts.flatMap(({ before, result }) => {
    // A claim is never replaced, since its data would be lost.
    if (before === undefined || before.kind === "PersistentVolumeClaim") return [];
    if (result === "unchanged" && wasApplied(planned, before)) return [];
    const isRepeated = runsAgain(before, isReturn(release) ? [] : objects);
    const isStale = result === "unchanged" && isRolledOut(before) && release.stale?.includes(before.metadata.name);
    return result === "replaced" || isRepeated || isStale || before.metadata.deletionTimestamp ? before : [];
  });
  const held = heldWorkloads(planned, members, replaced);
  const forms = release.hasSwitched ? undefined : formsIn(planned, planned);
  const starting = arriving.filter((one) => !isAmong(held, one));
  const deferred = deferredAmong([...(forms?.keys() ?? [])], planned, starting);
  const waits = (one: KubeObject): boolean =>
    isAmong(held, one) || (deferred.includes(idOf(one)) && forms?.get(idOf(one)) === undefined);
  const workloads = workloadNames(arriving);
  // An old route serves until the switch, unless a pod needs its port of the node.
  const inTheWay = removedMembers(planned, members).filter((one) =>
    arriving.some(
      (other) =>
        !waits(other) && !(deferred.includes(idOf(one)) && isEntrance(other)) && conflicts(one, other, workloads),
    ),
  );
  // A restricted path would be open until its new route is applied, so the old route stays until the verdict.
  const shielding = shieldingMembers(members, inTheWay);
  const cleared = inTheWay.filter((one) => !shielding.includes(one) && !scalesRemovedService(one, objects));
  const gone = [...replaced.filter((one) => !waits(one)), ...cleared.filter((one) => !isAmong(held, one))];
  const obsolete = gone.map(({ metadata }) => metadata.uid!);
  const changed = [
    ...new Set([...release.changed, ...arriving.filter(isRolledOut).map(({ metadata }) => metadata.name)]),
  ];
  const sites = checkedSites(version.objects, release.baseline.endpoints);
  const isGated = (workload: KubeObject): boolean =>
    changed.includes(workload.metadata.name) && keepsOldPods(workload) && servesAny(workload, sites);
  const restarted = version.objects.filter(
    (one) => !objects.includes(one) && restartsOf(planned).has(one.metadata.name),
  );
  const gatedServices = [...objects, ...restarted]
    .filter((one) => isRolledOut(one) && isGated(one))
    .flatMap((one) => ownerOf(one) ?? []);
  const step = obsolete.length > 0 ? "Clear" : "Apply";
  return { ...release, step, changed, obsolete, held, deferred, gatedServices };
}

const obsoleteAmong = (members: readonly KubeObject[], release: Release): KubeObject[] =>
  members.filter(({ metadata }) => release.obsolete?.includes(metadata.uid!));

/** A renamed database must stop before its successor opens the same volume. */
export function decideClear(observed: InRelease & Pick<Planned, "members" | "pods">): Decision {
  const { members, pods, release } = observed;
  const left = obsoleteAmong(members, release);
  if (left.length === 0) return { status: advance(observed, { ...release, step: "Apply", obsolete: [] }) };
  const { elapsedMs, timeoutMs } = timeBudget(observed);
  if (elapsedMs > timeoutMs)
    return fail(
      observed,
      left.map((one) => ({
        id: "not-ready",
        message: `${nameInFile(one)} is still terminating`,
        fix: TERMINATING_FIX,
      })),
    );
  const deletions = left.filter(({ metadata }) => !metadata.deletionTimestamp);
  return { deletions, abandoned: abandonedAmong(pods), recheckMs: RECHECK_MS };
}

/** A release that has ended before the members that it replaces were gone. */
export interface Overdue extends Omit<InRelease, "version"> {
  readonly members: readonly KubeObject[];
}

/**
 * A deletion cannot be withdrawn, and lasts as long as the node of a pod is down. So a release that has timed out on it
 * continues afterwards, or nothing would create the workload again.
 */
export function decideOverdue(overdue: Overdue): Decision {
  const { members, now, release } = overdue;
  if (obsoleteAmong(members, release).length > 0) return { recheckMs: OVERDUE_RECHECK_MS };
  return { status: advance(overdue, { ...release, step: "Replan", obsolete: [], startedAt: now }), recheckMs: 0 };
}

export function decideApply(applied: Attempted & { readonly pods: readonly Pod[] }): Decision {
  const { attempts, pods, release } = applied;
  if (isRetried(applied)) return { recheckMs: RETRY_MS };
  if (rejections(applied).length > 0) return fail(applied, rejections(applied));
  const workloads = attempts.filter(({ object }) => isRolledOut(object));
  const stamps = Object.fromEntries(workloads.map(({ after }) => [idOf(after!), stamp(after!)]));
  // A changed workload replaces its pods by itself.
  const unchanged = workloads.flatMap(({ object, result }) => (result === "unchanged" ? object.metadata.name : []));
  const ended = pods.filter(
    (pod) => hasEnded(pod) && controllerOf(pod)?.kind !== "Job" && unchanged.includes(ownerOf(pod) ?? ""),
  );
  const repeated = repeatedTasks(applied, pods);
  const pending = [...ended.map(notDeleted), ...repeated.map(notRestarted)];
  if (pending.length > 0 && applied.stepMs > UNAVAILABLE_MS + REFUSED_MS) return fail(applied, pending);
  return {
    patches: repeated.map((object) => ({ object, body: restartPatch(release.startedAt) })),
    deletions: ended,
    status: advance(applied, { ...release, step: "Verify", stamps }),
  };
}

/** Returns the unchanged workloads that have completed, and are due again. The plan has already replaced such Jobs. */
function repeatedTasks(applied: Attempted, pods: readonly Pod[]): KubeObject[] {
  const open = pods.filter((pod) => !isPodCompleted(pod) && pod.metadata.annotations?.[COMPLETED] !== "true");
  const running = open.flatMap((pod) => ownerOf(pod) ?? []);
  return applied.attempts.flatMap(({ after, object, result }) => {
    const isDue = isAmong(applied.project.status?.dueTasks, object) && !wasApplied(applied, object);
    return isDue && result === "unchanged" && object.kind !== "Job" && !isAmong(running, object) ? after! : [];
  });
}

const notRestarted = (workload: KubeObject): ProjectProblem => ({
  id: "conflict",
  message: `${nameInFile(workload)} was not restarted`,
  fix: "`tri rollout restart` of the service shows the reason; then apply again",
});
