import {
  CONFIG_CHECKSUM,
  JOB_DEFINITION,
  OBSERVATION_SECONDS,
  ON_FAILURE,
  ON_SUCCESS,
  JOINED_SERVICES,
  POD_HOSTNAME,
  RESTARTS_WITH,
  WARM_UP_SECONDS,
  WRITERS,
  isStopped,
  withMembers,
  writtenVolumes,
} from "@trireme/contracts";
import {
  FENCING,
  SINGLETON,
  type StatefulSet,
  isFailedJob,
  parseCronSchedule,
  podSpecOf,
  timeZoneOffsets,
  withSundayAsZero,
} from "@trireme/api";
import type { WorkloadKind } from "../conversion.ts";
import { checksum } from "../names.ts";
import type { Value } from "../value.ts";
import { type Context, type Service, annotationsOf, unlessEmpty } from "./context.ts";
import { awaitedConditions, edgesOf, isReplicated, isScheduled, replicasOf } from "./dependencies.ts";
import { isProxied, knownPorts } from "./discovery.ts";
import { isSecretVariable, variablesOf } from "./environment.ts";
import { ownsData, ownsNode } from "./exclusive.ts";
import { isCache, isDatabase } from "./images.ts";
import { pinToRelease } from "./old-pods.ts";
import { type Port, containerPorts } from "./ports.ts";
import { autoscalerSpec } from "./scaling/autoscaler.ts";
import { waitsForItsNode } from "./storage/max-loss.ts";

/** All new pods start beside the old ones, so that visitors change to the new version in one step. */
const ALL_AT_ONCE = "100%";

const UNLIMITED_RETRIES = 2 ** 31 - 1;
const MAX_ATTEMPTS = "deploy.restart_policy.max_attempts";

interface Restart {
  readonly key: string;
  readonly policy: "always" | "on-failure" | "no" | undefined;
  readonly attempts: number | undefined;
}

function restartOf(source: Value): Restart {
  const key = source.given("deploy.restart_policy.condition") ? "deploy.restart_policy.condition" : "restart";
  const written = source.given(key);
  const attempts = source.given(MAX_ATTEMPTS)?.integer();
  if (written === undefined) return { key, policy: undefined, attempts };
  const [, always, no, count] =
    /^(?:(always|unless-stopped|any)|(no|none|false)|on-failure(?::(\d{1,9}))?)$/.exec(written.text) ??
    written.invalid('one of "no", always, unless-stopped, on-failure[:RETRIES]');
  return { key, policy: always ? "always" : no ? "no" : "on-failure", attempts: count ? Number(count) : attempts };
}

/** Whether the file shows that the service is meant to keep running. An image's check also applies to its tasks. */
function isServer(context: Context, service: Service): boolean {
  const { container, source } = service;
  return (
    containerPorts(source).length > 0 ||
    (container.readinessProbe?.exec !== undefined && source.list("healthcheck.test").length > 1) ||
    service.routed.length > 0 ||
    awaitedConditions(context, service).has("healthy")
  );
}

/** Chooses the kind of workload; `Job` includes scheduled ones. The volumes of all services must have been converted. */
export function kindOf(context: Context, service: Service): WorkloadKind {
  const { pod, source } = service;
  if (pod.standbys) return "StatefulSet";
  const isStateful = writesAlone(context, service) || (isDatabase(source) && !isCache(source) && !mayOverlap(service));
  // Use a Deployment if a host name is set, because a StatefulSet of Kubernetes would override it.
  return declaredKind(context, service) ?? (isStateful && !pod.spec.hostname ? "StatefulSet" : "Deployment");
}

/** Whether the file lets a new pod write the volumes beside the old one. A database needs both keys. */
function mayOverlap({ pod, source }: Service): boolean {
  const order = source.given("deploy.update_config.order")?.text;
  const writers = source.given("x-trireme.writers")?.text;
  if (order === "stop-first" || writers === "one" || ownsNode(pod)) return false;
  const keys = [order === "start-first", writers === "many"];
  return isDatabase(source) ? keys.every(Boolean) : keys.some(Boolean);
}

/** Whether the service is the only long-running writer of one of its volumes. */
export function writesAlone(context: Context, service: Service): boolean {
  if (mayOverlap(service)) return false;
  const peers = context.owners.filter(
    (one) => declaredKind(context, one) !== "Job" && !prepares(context, one, service),
  );
  return service.source.given("x-trireme.writers")?.text === "one" || ownsData(context, service.pod, peers);
}

/** Whether a service looks like a task that precedes another one, such as a `chown` of its volume. */
function prepares(context: Context, task: Service, { source }: Service): boolean {
  const mayEnd = restartOf(task.source).policy !== "always" && !isServer(context, task) && !task.image?.ports.length;
  return mayEnd && edgesOf(context.project, source).some(({ key }) => key === task.key);
}

/** Returns the kind that follows from the keys of a service, regardless of its volumes. */
function declaredKind(context: Context, service: Service): WorkloadKind | undefined {
  const runsOnce = restartOf(service.source).policy === "no" && !isServer(context, service);
  return requestedKind(context, service) ?? (runsOnce || keepsJob(context, service) ? "Job" : undefined);
}

/** Returns the kind that the keys other than `restart` require. */
function requestedKind(context: Context, service: Service): WorkloadKind | undefined {
  const { source } = service;
  const awaited = awaitedConditions(context, service);
  const chosen = source.given("x-trireme.kind");
  if (chosen && chosen.text !== "Job" && awaited.has("completed"))
    chosen.invalid("Job, because another service waits for its completion");
  if (isScheduled(source)) return chosen?.oneOf("Job") ?? "Job";
  if (chosen) return chosen.oneOf("Deployment", "StatefulSet", "DaemonSet", "Job");
  const mode = source.given("deploy.mode")?.oneOf("replicated", "global", "replicated-job", "global-job");
  if (awaited.has("completed") || mode?.endsWith("-job")) return "Job";
  if (mode === "global") return "DaemonSet";
  if (service.pod.claimTemplates.length > 0) return "StatefulSet";
  return isReplicated(source) ? "Deployment" : undefined;
}

/** Whether a service has `restart: on-failure`, one pod of its own, and no sign that it must keep running. */
function isRetriedWorker(context: Context, service: Service): boolean {
  if (restartOf(service.source).policy !== "on-failure" || service.name !== service.pod.name) return false;
  const isNeeded = awaitedConditions(context, service).size > 0 || isServer(context, service);
  return !isNeeded && requestedKind(context, service) === undefined;
}

/**
 * Whether such a service keeps the Job that 0.5.0 has made of it. Another kind would restart a running worker and repeat
 * a completed task, so the Job stays until the service has changed, has failed or was stopped.
 */
function keepsJob(context: Context, service: Service): boolean {
  const job = context.storage?.workloads.find(({ kind, metadata }) => kind === "Job" && metadata.name === service.name);
  if (job === undefined || isFailedJob(job) || isStopped(job) || !isRetriedWorker(context, service)) return false;
  const { containers, restartPolicy } = podSpecOf(job)!;
  return (
    restartPolicy === "OnFailure" &&
    containers[0]?.image === service.container.image &&
    job.metadata.annotations?.[JOB_DEFINITION] === jobDefinition(service)[JOB_DEFINITION]
  );
}

/**
 * Lets a container that is not in a Job stay ended, unless its policy restarts it. The file does not show
 * whether a service without ports is a task or a worker, so both get a workload that keeps its pod.
 */
export function convertRestart(context: Context, service: Service, routed: readonly Port[]): void {
  const { container, note, pod, source } = service;
  const { attempts, key, policy } = restartOf(source);
  const isLimited = attempts !== undefined && isRetriedWorker(context, service) && !context.isPortable;
  if (isLimited && attempts > 0) pod.annotations[ON_FAILURE + container.name] = String(attempts);
  if (!isLimited && source.get(MAX_ATTEMPTS))
    note(MAX_ATTEMPTS, "ignored", "it applies to tasks, and to a single worker without dependents");
  if (source.isTrue("x-trireme.restart_unhealthy") && container.livenessProbe === undefined)
    note("x-trireme.restart_unhealthy", "ignored", "the service has no healthcheck");
  if (policy === "always") return;
  // With another command, the image of a database may run one of its clients.
  const runsDatabase = isDatabase(source) && container.command === undefined && container.args === undefined;
  const keepsRunning = routed.length > 0 || runsDatabase || isServer(context, service);
  pod.annotations[ON_SUCCESS + container.name] = keepsRunning ? "stop" : "complete";
  if (policy !== "on-failure" && !context.isPortable) pod.annotations[ON_FAILURE + container.name] = "stop";
  if (policy === undefined) return;
  if (context.isPortable) note(key, "adapted", "other clusters always restart it; for a task, set x-trireme.kind: Job");
}

/** The keys that only some kinds support. */
const SUPPORTED: Readonly<Record<string, readonly WorkloadKind[]>> = {
  scale: ["Deployment", "StatefulSet", "Job"],
  "deploy.replicas": ["Deployment", "StatefulSet", "Job"],
  "deploy.update_config.order": ["Deployment"],
  "deploy.update_config.parallelism": ["Deployment"],
  "deploy.update_config.delay": ["Deployment", "StatefulSet", "DaemonSet"],
  "deploy.update_config.monitor": ["Deployment", "StatefulSet", "DaemonSet"],
  "x-trireme.autoscale": ["Deployment", "StatefulSet"],
  "x-trireme.writers": ["Deployment", "StatefulSet"],
  "x-trireme.schedule": ["Job"],
  "x-trireme.timezone": ["Job"],
};

const NOUNS: Readonly<Record<WorkloadKind, string>> = {
  Deployment: "a service without a schedule",
  StatefulSet: "a service whose pods keep their data",
  DaemonSet: "a global service",
  Job: "a task",
  CronJob: "a scheduled service",
};

/** Reports that a service runs in another service's pod, and that its workload-level keys are ignored. */
export function reportSharedPod({ note, pod, source }: Service): void {
  note("network_mode", "adapted", `a container in the pods of ${pod.name}`);
  for (const key of [...Object.keys(SUPPORTED), "deploy.mode", "deploy.labels", "x-trireme.kind"]) {
    if (source.get(key)) note(key, "ignored", `the setting of ${pod.name} applies`);
  }
}

export function addWorkload(context: Context, service: Service, kind: WorkloadKind): void {
  const { name, note, pod, source } = service;
  for (const [key, kinds] of Object.entries(SUPPORTED)) {
    if (source.get(key) && !kinds.includes(kind)) note(key, "ignored", `it does not apply to ${NOUNS[kind]}`);
  }
  if (
    kind === "StatefulSet" &&
    isDatabase(source) &&
    source.given("deploy.update_config.order")?.text === "start-first"
  )
    context.warnings.add(
      `${service.key} stops first despite start-first: two servers on one volume corrupt a database`,
    );
  if (isCache(source)) checkCache(context, service, kind);
  const autoscale = kind === "Job" || kind === "DaemonSet" ? undefined : source.get("x-trireme.autoscale");
  const autoscaler = autoscale && autoscalerSpec(context, service, kind, autoscale);
  const writers = writersOf(context, service, kind);
  const sharing = writers && { [WRITERS]: writers };
  const spec = kind === "Job" ? jobSpec(service) : serverSpec(context, service, kind);
  pinToRelease(context, pod);
  if (kind === "StatefulSet" && pod.spec.hostname) {
    pod.annotations[POD_HOSTNAME] ??= pod.spec.hostname;
    if (context.isPortable) note("hostname", "adapted", "Kubernetes names the host of a StatefulSet's pod itself");
  }
  if (pod.inputs.length > 0) pod.annotations[CONFIG_CHECKSUM] = context.conceal(checksum(pod.inputs));
  const joined = pod.spec.containers.slice(1).map((one) => one.name);
  if (joined.length > 0) pod.annotations[JOINED_SERVICES] = joined.join();
  if (pod.spec.initContainers || joined.length > 0) pod.annotations["kubectl.kubernetes.io/default-container"] = name;
  const metadata = { labels: { ...context.selector(pod), ...pod.labels }, annotations: unlessEmpty(pod.annotations) };
  const plain = { ...spec, template: { metadata, spec: pod.spec } };
  const whole = pod.standbys ? withMembers(name, plain as StatefulSet["spec"], pod.standbys) : plain;
  context.add(isScheduled(source) ? "CronJob" : kind, name, service, {
    annotations: {
      ...annotationsOf(service, "deploy.labels"),
      ...sharing,
      ...restartsWith(context, service),
      ...(kind === "Job" && jobDefinition(service)),
    },
    spec: isScheduled(source) ? cronJobSpec(source, whole) : whole,
  });
  if (autoscaler)
    context.add("HorizontalPodAutoscaler", name, service, {
      ...(sharing && { annotations: sharing }),
      spec: autoscaler,
    });
}

/** Fails if the pod of a cache would wait for a node that is down. */
function checkCache(context: Context, { key, pod, source }: Service, kind: WorkloadKind): void {
  const cache = source.require("x-trireme.cache");
  if (ownsData(context, pod, []))
    cache.fail(`${key} writes a volume, which ties it to one node`, "remove the volume from the service, or this key");
  if (kind === "StatefulSet") cache.fail("a StatefulSet waits for its node", "remove x-trireme.kind, or this key");
}

function cronJobSpec(source: Value, spec: object): object {
  const given = source.require("x-trireme.schedule");
  const schedule = withSundayAsZero(given.text);
  const parsed = parseCronSchedule(schedule);
  if (typeof parsed === "string") given.fail(parsed, 'use the five fields of cron, such as "30 2 * * *", or "@daily"');
  const zone = source.given("x-trireme.timezone");
  if (zone && timeZoneOffsets(zone.text) === undefined) zone.invalid("the name of a time zone, such as Europe/Berlin");
  return {
    schedule,
    timeZone: zone?.text,
    // Two runs would write the same volumes.
    concurrencyPolicy: "Forbid",
    jobTemplate: { spec },
  };
}

function restartsWith({ project, services }: Context, { source }: Service): Record<string, string> {
  const edges = edgesOf(project, source).filter((edge) => edge.source.isTrue("restart"));
  return edges.length === 0 ? {} : { [RESTARTS_WITH]: edges.map(({ key }) => services.get(key)!.pod.name).join() };
}

/** Returns how many pods may write the service's volumes at once, or undefined if it has none to share. */
function writersOf(context: Context, service: Service, kind: WorkloadKind): "one" | "many" | undefined {
  const { pod, source } = service;
  const given = source.given("x-trireme.writers")?.oneOf("one", "many");
  const volumes = writtenVolumes(pod.spec, pod.spec.containers);
  if (kind === "Job" || kind === "DaemonSet" || volumes.length === 0) return undefined;
  const startsFirst = kind === "Deployment" && source.given("deploy.update_config.order")?.text === "start-first";
  const isAlone = writesAlone(context, service);
  if (!isReplicated(source) && !startsFirst) return given ?? (isAlone ? "one" : "many");
  const isUnsafe = isDatabase(source) && isAlone && pod.claimTemplates.length === 0;
  if (given === "one" || (given === undefined && isUnsafe)) {
    const fix =
      'run one replica that stops first; if this program can share its files, set "x-trireme: { writers: many }"';
    source.fail(`several pods would write the volume ${volumes.join(", ")}, which corrupts a database`, fix, "data");
  }
  return "many";
}

function jobDefinition({ container, source }: Service): Record<string, string> {
  // It must be equal without the project's key, so it omits passwords.
  const variables = variablesOf(source, "environment").filter(([name, value]) => !isSecretVariable(name, value));
  const parts = [source.get("image")?.text, container.command, container.args, variables];
  return { [JOB_DEFINITION]: checksum(parts) };
}

function jobSpec({ container, note, pod, source }: Service): object {
  const { attempts, key, policy } = restartOf(source);
  const restarts = policy === "always" || policy === "on-failure";
  // As under cron: a run that has failed may already have sent its mail.
  const retries = restarts && !isScheduled(source);
  if (restarts && !retries) note(key, "ignored", "a scheduled run has one attempt");
  else if (policy === "always") note(key, "adapted", "a task restarts only after a failure");
  if (source.get("deploy.mode")?.text.startsWith("global")) note("deploy.mode", "adapted", "the task runs on one node");
  pod.spec.restartPolicy = retries ? "OnFailure" : "Never";
  // An inherited check is written for the image's server.
  if (source.get("healthcheck") === undefined && container.startupProbe !== undefined) {
    delete container.startupProbe;
    delete container.readinessProbe;
  }
  delete container.livenessProbe;
  if (source.get("x-trireme.restart_unhealthy"))
    note("x-trireme.restart_unhealthy", "ignored", "it does not apply to a task");
  const count = replicasOf(source) === 1 ? undefined : replicasOf(source);
  return { completions: count, parallelism: count, backoffLimit: retries ? attempts || UNLIMITED_RETRIES : 0 };
}

function serverSpec(context: Context, service: Service, kind: WorkloadKind): object {
  const { name, pod, source } = service;
  const seconds = (key: string): number | undefined => source.given(`deploy.update_config.${key}`)?.seconds();
  const monitor = seconds("monitor") ?? OBSERVATION_SECONDS;
  pod.annotations[WARM_UP_SECONDS] = String(monitor);
  // Of two caches behind one name, each would miss the invalidations that the other receives.
  const isExclusive = ownsNode(pod) || ((writesAlone(context, service) || isCache(source)) && !isReplicated(source));
  const isSingleton = kind === "Deployment" && !isExclusive && isSingleWorker(context, service);
  if (isSingleton) pod.annotations[SINGLETON] = "true";
  return {
    // Omit replicas with an autoscaler, or each apply would reset them.
    replicas: kind === "DaemonSet" || source.get("x-trireme.autoscale") ? undefined : replicasOf(source),
    minReadySeconds: Math.max(monitor, seconds("delay") ?? 0) || undefined,
    ...(kind === "Deployment" && { strategy: strategyOf(service, isExclusive || isSingleton) }),
    ...(kind === "DaemonSet" && !isExclusive && { updateStrategy: rollingUpdate(1, false) }),
    // With the default policy, a pod that never becomes ready blocks the update that would repair it.
    ...(kind === "StatefulSet" && { serviceName: name, podManagementPolicy: "Parallel" }),
    volumeClaimTemplates: unlessEmpty(service.pod.claimTemplates),
    selector: { matchLabels: context.selector(service.pod) },
  };
}

/** Whether a service has one pod, and no sign of a port. A scheduler or a bot must not run twice, and has no visitors. */
function isSingleWorker(context: Context, { pod, source }: Service): boolean {
  if (isReplicated(source) || source.given("deploy.update_config.order")) return false;
  const listens = (one: Service): boolean => knownPorts(context, one).length > 0 || isProxied(context, one.key);
  return ![...context.services.values()].some((one) => one.pod === pod && listens(one));
}

/**
 * Warns of the single workers that run twice if their node is cut off, unless the file has chosen. Fencing is not the
 * default, since it also kills them in each outage of the control plane.
 */
export function warnOfUnfencedWorkers(context: Context): void {
  const { owners, storage } = context;
  if (storage === undefined || storage.hasOneNode) return;
  const unfenced = owners.filter(
    ({ pod }) => SINGLETON in pod.annotations && !(FENCING in pod.annotations) && !waitsForItsNode(context, pod),
  );
  if (unfenced.length === 0) return;
  context.warnings.add(
    `${unfenced.map(({ key }) => key).join(" and ")} may run twice while a machine is cut off from the others; ` +
      `prevent that with \`annotations: { ${FENCING}: "true" }\`, or accept it with "false"`,
  );
}

function strategyOf({ source }: Service, isExclusive: boolean): object {
  const order = source.given("deploy.update_config.order")?.oneOf("start-first", "stop-first");
  const parallelism = source.given("deploy.update_config.parallelism")?.integer();
  const stopsFirst = order === undefined ? isExclusive : order === "stop-first";
  if (stopsFirst && !isReplicated(source)) return { type: "Recreate" };
  const usual = stopsFirst ? 1 : ALL_AT_ONCE;
  return rollingUpdate(parallelism === 0 ? ALL_AT_ONCE : (parallelism ?? usual), stopsFirst);
}

function rollingUpdate(step: number | string, stopsFirst: boolean): object {
  return {
    type: "RollingUpdate",
    rollingUpdate: { maxSurge: stopsFirst ? 0 : step, maxUnavailable: stopsFirst ? step : 0 },
  };
}
