import {
  type CronJob,
  type Deployment,
  type HealthState,
  type Job,
  type KubeObject,
  type Pod,
  type ServiceHealth,
  type StatefulSet,
  countsOf,
  findCondition,
  finishedCondition,
  isPodReady,
  podSpecOf,
  podTemplateOf,
} from "@trireme/api";
import { isFuture } from "@trireme/base";
import { type Shortfall, classifyPod, isVolumeFailing, shortfallOf } from "@trireme/diagnosis";
import {
  DEPENDS_ON,
  SERVE_UNREADY,
  isDatabaseImage,
  isMember,
  isPrimary,
  isStopped,
  memberReportOf,
  parseDependencies,
  replicatedClaimOf,
  selectableLabelsOf,
  standbyNodesOf,
} from "@trireme/contracts";
import type { Context, Finding, Route } from "./facts.ts";
import type { Workload } from "./grouping.ts";
import { cannotWrite, lostNodeOf, podState, volumesOf } from "./pod.ts";
import { isReleasing } from "./release.ts";
import { listed } from "./text.ts";

/** The health of a workload. */
export interface Service extends ServiceHealth {
  readonly workload: Workload;
  /** The pod that shows why it is down or degraded. */
  readonly culprit?: Pod | undefined;
  readonly lostNode?: string | undefined;
  /** What a database with standbys lacks. */
  readonly shortfall?: Shortfall | undefined;
}

/** How long a workload may lack pods: `ending` while an old pod terminates, `other` e.g. if a quota rejects them. */
const LACKING_MS = { ending: 300_000, other: 30_000 };
/** How long a new primary may wait for standbys that start with it. */
const STANDBYS_START_MS = 20_000;
/** Time to run the same `ALTER SYSTEM` on each member. */
const SETTINGS_DELAY_MS = 60_000;

export function assessService(context: Context, workload: Workload): Service {
  const { object, pods, jobs } = workload;
  const base = { name: object.metadata.name, kind: object.kind!, workload, ready: 0, desired: 0 };
  const isDeleted = object.metadata.deletionTimestamp !== undefined;
  // A release that changes the standbys of a database deletes its workload, and then creates it again.
  if (isDeleted && object.kind === "StatefulSet" && isReleasing(context, context.namespace))
    return { ...base, state: "Starting" };
  // A release that has timed out on that deletion still needs the workload.
  const isUnwanted = isDeleted && context.project?.status?.phase !== "Failed";
  if (isUnwanted || isStopped(object)) return { ...base, state: "Stopped" };
  if (object.kind === "CronJob") {
    const isIdle = (object as CronJob).spec.suspend;
    return {
      ...base,
      state: isIdle ? "Stopped" : failedRunOf(object as CronJob, jobs, context.now) ? "Degraded" : "Healthy",
    };
  }
  if (object.kind === "Job") {
    const end = finishedCondition((object as Job).status)?.type;
    return {
      ...base,
      state: end === "Failed" ? "Degraded" : end || (object as Job).spec.suspend ? "Stopped" : "Healthy",
    };
  }
  if (object.kind === "Pod" && (object as Pod).spec.restartPolicy !== "Always")
    return { ...base, state: /Succeeded|Failed/.test(pods[0]!.status?.phase ?? "") ? "Stopped" : "Healthy" };
  return { ...base, ...assessReplicas(context, workload) };
}

/** Returns the last run that has ended, if it has failed. */
export function failedRunOf({ status }: CronJob, jobs: readonly Job[], now: number): Job | undefined {
  const createdAt = ({ metadata }: Job): string => metadata.creationTimestamp ?? "";
  const last = jobs
    .filter((job) => finishedCondition(job.status) && !isFuture(Date.parse(createdAt(job)), now))
    .toSorted((a, b) => createdAt(a).localeCompare(createdAt(b)))
    .at(-1);
  const end = finishedCondition(last?.status);
  // The history may keep no successful run.
  return end?.type === "Failed" && (status?.lastSuccessfulTime ?? "") <= (end.lastTransitionTime ?? "")
    ? last
    : undefined;
}

function assessReplicas(context: Context, workload: Workload) {
  const { object, pods } = workload;
  const desired = object.kind === "Pod" ? 1 : countsOf(object.kind!, object).wanted;
  // A drain excuses missing replicas, but not the outage of a service.
  const isDraining = context.isDraining && (object.kind === "DaemonSet" || pods.some(isPodReady));
  const ofPods = isDraining === context.isDraining ? context : { ...context, isDraining };
  const byState = Object.groupBy(pods, (pod) => {
    const state = podState(ofPods, pod);
    const seemsToWork = ["serving", "unstable", "unknown"].includes(state);
    return seemsToWork && cannotWrite(context, pod) && isDatabase({ workload }) ? "failing" : state;
  });
  const { serving = [], unstable = [], completed = [], starting = [], failing = [], lost = [], unknown = [] } = byState;
  const ready = Math.min(desired, serving.length + unstable.length + completed.length);
  const shortfall = hasStandbys(object) ? shortfallOf([...serving, ...unstable, ...unknown], desired) : undefined;
  const result = (state: HealthState, culprit?: Pod) => {
    return { state, ready, desired, culprit, shortfall, lostNode: culprit && lostNodeOf(context, culprit) };
  };
  if (desired === 0 || (completed.length >= desired && completed.length === pods.length)) return result("Stopped");
  const impaired = ready + unknown.length === 0 || shortfall?.isDown ? "Down" : "Degraded";
  // A pod stays on its lost node after it has been replaced.
  const culprit =
    (ready < desired ? (unknown[0] ?? lost[0]) : undefined) ?? failing[0] ?? unstable[0] ?? unmounted(context, serving);
  if (culprit !== undefined) return result(impaired, culprit);
  const isEnding = byState.ended?.some(({ status }) => status?.phase !== "Failed");
  const why = isEnding ? "ending" : "other";
  if (
    ready < desired &&
    starting.length === 0 &&
    context.timers.hasLasted(`${why}/${object.metadata.uid}`, LACKING_MS[why])
  )
    return result(impaired);
  if (findCondition((object as Deployment).status, "Progressing")?.reason === "ProgressDeadlineExceeded")
    return result(impaired);
  // Members that are all ready and have no primary are not starting.
  if (shortfall?.isDown && ready < desired && !commitsWait(context, object, serving)) return result("Starting");
  if (shortfall) return result(impaired);
  return result(ready === 0 ? "Starting" : "Healthy");
}

/** Whether commits hang on a primary without a streaming standby. They do once the first standby has streamed. */
function commitsWait(context: Context, { metadata }: KubeObject, serving: readonly Pod[]): boolean {
  const volumes = serving.filter(isPrimary).flatMap((pod) => volumesOf(context, pod));
  const isStrict = volumes.some((volume) => standbyNodesOf(volume).length > 0);
  return isStrict && context.timers.hasLasted(`standbys/${metadata.uid}`, STANDBYS_START_MS);
}

export function isDatabase({ workload: { object } }: Pick<Service, "workload">): boolean {
  const { name } = object.metadata;
  const containers = podSpecOf(object)?.containers ?? [];
  if (hasStandbys(object)) return true;
  return /^(?:db|database)$/.test(name) || [name, ...containers.map(({ image }) => image)].some(isDatabaseImage);
}

/** Whether the failing pod of a service runs and still receives its traffic, and only fails its healthcheck. */
export function isOnlyUnhealthy({ culprit, lostNode, shortfall }: Service): boolean {
  if (culprit === undefined || lostNode !== undefined || shortfall?.isDown) return false;
  return culprit.metadata.annotations?.[SERVE_UNREADY] === "true" && classifyPod(culprit).reason === "Unhealthy";
}

function templateOf({ workload: { object } }: Service) {
  return object.kind === "Pod" ? (object as Pod) : podTemplateOf(object);
}

export function serves(service: Service, { selector }: Pick<Route, "selector">): boolean {
  const labels = selectableLabelsOf(templateOf(service) ?? {});
  // This runs for each pair of a workload and a route, so it builds no matcher.
  return service.desired > 0 && Object.keys(selector).every((key) => labels[key] === selector[key]);
}

export function dependenciesOf(service: Service, byName: ReadonlyMap<string, Service>): Service[] {
  const names = parseDependencies(templateOf(service)?.metadata?.annotations?.[DEPENDS_ON] ?? "") ?? [];
  return names.flatMap((one) => byName.get(one.service) ?? []);
}

export const indexed = (services: readonly Service[]) => new Map(services.map((one) => [one.name, one]));

const hasStandbys = (object: KubeObject): boolean =>
  object.kind === "StatefulSet" && replicatedClaimOf(object as StatefulSet) !== undefined;

/** Returns a ready pod whose mounted volume fails. */
function unmounted({ events, now }: Context, pods: readonly Pod[]): Pod | undefined {
  const uids = new Set(events.filter((event) => isVolumeFailing(event, now)).map((one) => one.involvedObject.uid));
  return uids.size === 0 ? undefined : pods.find(({ metadata }) => uids.has(metadata.uid));
}

/** Reports the parameters that `ALTER SYSTEM` has set on only some members of a database, or to different values. */
export function settingsFindings({ object, pods }: Workload): Finding[] {
  const reports = pods
    .filter((pod) => isMember(pod) && isPodReady(pod))
    .flatMap((pod) => memberReportOf(pod).altered ?? []);
  const names = new Set(reports.flatMap((one) => [...one.keys()]));
  const differing = [...names].filter((name) => new Set(reports.map((one) => one.get(name))).size > 1).toSorted();
  if (differing.length === 0) return [];
  const { name } = object.metadata;
  return [
    {
      id: `settings/${name}`,
      type: "SettingsDiffer",
      severity: "Warning",
      summary: `the members of ${name} have different settings`,
      reason: `ALTER SYSTEM changes only one member, so a failover or a restart changes ${listed(differing)}`,
      fix: `add -c ${differing[0]}=VALUE to the command of ${name}, and run ALTER SYSTEM RESET ${differing[0]} on each member`,
      delayMs: SETTINGS_DELAY_MS,
    },
  ];
}
