import type { WorkloadKind } from "../conversion.ts";
import { checksum } from "../names.ts";
import type { Value } from "../value.ts";
import { claimsOf } from "./claims.ts";
import { type Context, type Service, annotationsOf, unlessEmpty } from "./context.ts";
import { awaitedConditions, replicasOf } from "./dependencies.ts";
import { isDatabase } from "./images.ts";
import { containerPorts } from "./ports.ts";

/** Template annotation that changes with the pod's Secrets and ConfigMaps, which starts a rollout. */
const CHECKSUM = "trireme.dev/config-checksum";

const UNLIMITED_RETRIES = 2 ** 31 - 1;
const DEFAULT_UTILIZATION = 70;
/** Default requests for autoscaled services, because an autoscaler measures utilization relative to the request. */
const DEFAULT_REQUESTS = { cpu: "100m", memory: "128Mi" };

interface Restart {
  readonly key: string;
  readonly policy: "always" | "on-failure" | "no" | undefined;
  readonly attempts: number | undefined;
}

function restartOf(source: Value): Restart {
  const key = source.given("deploy.restart_policy.condition") ? "deploy.restart_policy.condition" : "restart";
  const written = source.given(key);
  const attempts = source.given("deploy.restart_policy.max_attempts")?.integer();
  if (written === undefined) return { key, policy: undefined, attempts };
  const [, always, no, count] =
    /^(?:(always|unless-stopped|any)|(no|none|false)|on-failure(?::(\d{1,9}))?)$/.exec(written.text) ??
    written.invalid('one of "no", always, unless-stopped, on-failure[:RETRIES]');
  return { key, policy: always ? "always" : no ? "no" : "on-failure", attempts: count ? Number(count) : attempts };
}

export const isReplicated = (source: Value): boolean =>
  replicasOf(source) > 1 || source.get("x-trireme.autoscale") !== undefined;

/** Chooses the kind of workload. The service's volumes must have been converted. */
export function kindOf(context: Context, service: Service): WorkloadKind {
  const { container, pod, source } = service;
  const awaited = awaitedConditions(context, service);
  const chosen = source.given("x-trireme.kind");
  if (chosen && chosen.text !== "Job" && awaited.has("completed"))
    chosen.invalid("Job, because another service waits for its completion");
  if (chosen) return chosen.oneOf("Deployment", "StatefulSet", "DaemonSet", "Job");
  const mode = source.given("deploy.mode")?.oneOf("replicated", "global", "replicated-job", "global-job");
  if (awaited.has("completed") || mode?.endsWith("-job")) return "Job";
  if (mode === "global") return "DaemonSet";
  if (isReplicated(source)) return "Deployment";
  // Long-running servers often set `restart: on-failure`. They must not become Jobs, which have no rolling updates.
  const { policy } = restartOf(source);
  const isServer =
    containerPorts(source).length > 0 ||
    container.startupProbe ||
    source.get("x-trireme.host") ||
    awaited.has("healthy");
  if (!isServer && (policy === "no" || (policy === "on-failure" && awaited.size === 0))) return "Job";
  // Use a Deployment if a host name is set, because a StatefulSet would override it.
  return (claimsOf(pod).length > 0 || isDatabase(source)) && !pod.spec.hostname ? "StatefulSet" : "Deployment";
}

/** The keys that only some kinds support. */
const SUPPORTED: Readonly<Record<string, readonly WorkloadKind[]>> = {
  scale: ["Deployment", "StatefulSet", "Job"],
  "deploy.replicas": ["Deployment", "StatefulSet", "Job"],
  "deploy.restart_policy.max_attempts": ["Job"],
  "deploy.update_config.order": ["Deployment"],
  "deploy.update_config.parallelism": ["Deployment"],
  "deploy.update_config.delay": ["Deployment", "StatefulSet", "DaemonSet"],
  "x-trireme.autoscale": ["Deployment", "StatefulSet"],
  hostname: ["Deployment", "DaemonSet", "Job"],
};

/** Reports that a service runs in another service's pod, and that its workload-level keys are ignored. */
export function reportSharedPod({ note, pod, source }: Service): void {
  note("network_mode", "adapted", `a container in the pods of ${pod.name}`);
  for (const key of [...Object.keys(SUPPORTED), "deploy.mode", "deploy.labels", "x-trireme.kind"]) {
    if (key !== "hostname" && source.get(key)) note(key, "ignored", `the setting of ${pod.name} applies`);
  }
}

export function addWorkload(context: Context, service: Service, kind: WorkloadKind): void {
  const { name, note, pod, source } = service;
  for (const [key, kinds] of Object.entries(SUPPORTED)) {
    if (source.get(key) && !kinds.includes(kind)) note(key, "ignored", `it does not apply to a ${kind}`);
  }
  const autoscale = kind === "Job" || kind === "DaemonSet" ? undefined : source.get("x-trireme.autoscale");
  const autoscaler = autoscale && autoscalerSpec(service, kind, autoscale);
  const spec = kind === "Job" ? jobSpec(service) : serverSpec(context, service, kind);
  if (pod.inputs.length > 0) pod.annotations[CHECKSUM] = checksum(pod.inputs);
  if (pod.spec.initContainers || pod.spec.containers.length > 1)
    pod.annotations["kubectl.kubernetes.io/default-container"] = name;
  const metadata = { labels: { ...context.selector(pod), ...pod.labels }, annotations: unlessEmpty(pod.annotations) };
  context.add(kind, name, service, {
    annotations: annotationsOf(service, "deploy.labels"),
    spec: { ...spec, template: { metadata, spec: pod.spec } },
  });
  if (autoscaler) context.add("HorizontalPodAutoscaler", name, service, { spec: autoscaler });
}

function jobSpec({ container, note, pod, source }: Service): object {
  const { attempts, key, policy } = restartOf(source);
  if (policy === "always") note(key, "adapted", "a Job restarts only after a failure");
  if (source.get("deploy.mode")?.text.startsWith("global")) note("deploy.mode", "adapted", "the Job runs on one node");
  const retries = policy === "always" || policy === "on-failure";
  pod.spec.restartPolicy = retries ? "OnFailure" : "Never";
  delete container.livenessProbe;
  const count = replicasOf(source) === 1 ? undefined : replicasOf(source);
  return { completions: count, parallelism: count, backoffLimit: retries ? attempts || UNLIMITED_RETRIES : 0 };
}

function serverSpec(context: Context, service: Service, kind: WorkloadKind): object {
  const { name, note, source } = service;
  const { key, policy = "always" } = restartOf(source);
  if (policy !== "always") note(key, "adapted", `a ${kind} always restarts; for a task, set x-trireme.kind: Job`);
  return {
    // Omit replicas with an autoscaler, or each apply would reset them.
    replicas: kind === "DaemonSet" || source.get("x-trireme.autoscale") ? undefined : replicasOf(source),
    minReadySeconds: source.given("deploy.update_config.delay")?.seconds() || undefined,
    ...(kind === "Deployment" && { strategy: strategyOf(service) }),
    // With the default policy, a pod that never becomes ready blocks the update that would repair it.
    ...(kind === "StatefulSet" && { serviceName: name, podManagementPolicy: "Parallel" }),
    selector: { matchLabels: context.selector(service.pod) },
  };
}

function strategyOf({ pod, source }: Service): object | undefined {
  const order = source.given("deploy.update_config.order")?.oneOf("start-first", "stop-first");
  const parallelism = source.given("deploy.update_config.parallelism")?.integer();
  const isExclusive =
    pod.spec.hostNetwork || pod.spec.affinity?.podAntiAffinity || (claimsOf(pod).length > 0 && !isReplicated(source));
  const stopsFirst = order === undefined ? Boolean(isExclusive) : order === "stop-first";
  if (stopsFirst && !isReplicated(source)) return { type: "Recreate" };
  if (!stopsFirst && (order ?? parallelism) === undefined) return undefined;
  const step = parallelism === 0 ? "100%" : (parallelism ?? 1);
  return {
    type: "RollingUpdate",
    rollingUpdate: { maxSurge: stopsFirst ? 0 : step, maxUnavailable: stopsFirst ? step : 0 },
  };
}

function autoscalerSpec({ name, note, pod, source }: Service, kind: WorkloadKind, options: Value): object {
  const minReplicas = options.given("min")?.integer(1) ?? Math.max(1, replicasOf(source));
  const wanted = (["cpu", "memory"] as const).filter((resource) => options.given(resource));
  const metrics = (wanted.length > 0 ? wanted : (["cpu"] as const)).map((resource) => {
    for (const container of pod.spec.containers) {
      const requests = ((container.resources ??= {}).requests ??= {});
      if ((requests[resource] ?? "0") !== "0") continue;
      requests[resource] = container.resources.limits?.[resource] ?? DEFAULT_REQUESTS[resource];
      note(
        "x-trireme.autoscale",
        "adapted",
        `no ${resource} is reserved, so the target refers to ${requests[resource]}`,
      );
    }
    const percent = options.given(resource);
    const averageUtilization = percent?.with(percent.text.replace(/\s*%$/, "")).integer(1) ?? DEFAULT_UTILIZATION;
    return { type: "Resource", resource: { name: resource, target: { type: "Utilization", averageUtilization } } };
  });
  return {
    scaleTargetRef: { apiVersion: "apps/v1", kind, name },
    minReplicas,
    maxReplicas: options.require("max").integer(minReplicas),
    metrics,
  };
}
