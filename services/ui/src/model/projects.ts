import {
  type ApplicationHealth,
  type CronJob,
  type Deployment,
  type HealthReport,
  type Job,
  type KubeObject,
  type Pod,
  type PodTemplateSpec,
  type ReferencedKind,
  claimsOf,
  countsOf,
  formatLabelSelector,
  referenceKey,
  referencesOf,
} from "@trireme/api";
import {
  exclusiveVolumes,
  isComposeService,
  isDatabaseImage,
  isStopped,
  lastingSelectorOf,
  standbyCountOf,
} from "@trireme/contracts";
import { HELM_RELEASE, applicationsOf } from "@trireme/health";
import { qualifiedResource } from "@trireme/history";
import { counted, listed } from "./format.ts";
import { CRONJOBS, DAEMONSETS, DEPLOYMENTS, JOBS, type Kind, PODS, STATEFULSETS } from "./kinds.ts";
import { type Status, healthStatus, isProblem, podStatus } from "./status.ts";

export interface PodView {
  readonly pod: Pod;
  readonly status: Status;
}

export interface Workload {
  readonly kind: Kind;
  readonly object: KubeObject;
  readonly template: PodTemplateSpec;
  readonly pods: readonly PodView[];
  /** The runs of a CronJob. */
  readonly jobs: readonly Job[];
  readonly status: Status;
  readonly ready: number;
  readonly wanted: number;
}

/** The workloads of a compose project, a helm release or one `part-of` label. Any other workload is a project. */
export interface ProjectView {
  readonly namespace: string;
  readonly name: string;
  readonly source: "compose" | "helm" | "manifest";
  readonly workloads: readonly Workload[];
  readonly status: Status;
}

export const WORKLOAD_KINDS: readonly Kind[] = [DEPLOYMENTS, STATEFULSETS, DAEMONSETS, CRONJOBS, JOBS, PODS];

/** Groups objects of {@link WORKLOAD_KINDS} into projects with their reported health, the most urgent first. */
export function projectsOf(
  objects: readonly KubeObject[],
  reports: readonly HealthReport[],
  now: number,
): ProjectView[] {
  const reported = new Map(
    reports.flatMap(({ metadata, applications = [] }) =>
      applications.map((one) => [`${metadata.name}/${one.name}`, one]),
    ),
  );
  return applicationsOf(objects)
    .map(({ namespace, name, workloads }): ProjectView => {
      const health = reported.get(`${namespace}/${name}`);
      const all = workloads.map(({ object }) => object);
      return {
        namespace,
        name,
        source: all.some(isComposeService)
          ? "compose"
          : all[0]!.metadata.annotations?.[HELM_RELEASE]
            ? "helm"
            : "manifest",
        workloads: workloads.map(({ object, pods, jobs }) => ({
          ...toWorkload(
            object,
            pods.map((pod) => viewOf(pod, now)),
            health,
          ),
          jobs,
        })),
        status: healthStatus(health?.state),
      };
    })
    .toSorted((a, b) => rankOf(b) - rankOf(a) || compare(a.name, b.name) || compare(a.namespace, b.namespace));
}

/** Only problems change the order, so that rows do not move during a rollout. */
const rankOf = ({ status }: ProjectView): number => ["warning", "failed"].indexOf(status.tone);
const compare = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0);

/** Views of ready pods, which do not depend on the time. */
const views = new WeakMap<Pod, PodView>();

function viewOf(pod: Pod, now: number): PodView {
  const view = views.get(pod) ?? { pod, status: podStatus(pod, now) };
  if (view.status.tone === "ok") views.set(pod, view);
  return view;
}

function toWorkload(object: KubeObject, pods: readonly PodView[], health: ApplicationHealth | undefined) {
  const kind = WORKLOAD_KINDS.find((one) => one.kind === object.kind)!;
  const { state } = health?.services?.find((one) => one.kind === kind.kind && one.name === object.metadata.name) ?? {};
  const ready = pods.filter(({ status }) => status.tone === "ok").length;
  const active = pods.filter(({ status }) => status.tone !== "idle").length;
  const wanted = hasRollouts(kind) && state !== "Stopped" ? countsOf(kind.kind, object).wanted : active;
  return { kind, object, template: templateOf(object), pods, status: healthStatus(state, kind.kind), ready, wanted };
}

/** Whether a workload has a problem that its pods explain, unlike errors in its responses. */
export function hasFailingPods({ status, pods, ready, wanted }: Workload): boolean {
  const hasCrashed = ({ pod }: PodView) => pod.status?.containerStatuses?.some(({ restartCount }) => restartCount > 1);
  return isProblem(status) && (ready < wanted || pods.some((one) => isProblem(one.status) || hasCrashed(one)));
}

/**
 * Returns the number of ready replicas. If a project has a problem, it names the affected workloads instead: all
 * replicas of a site that is down may be ready.
 */
export function describeState(projects: readonly ProjectView[]): string {
  const workloads = projects.flatMap((one) => one.workloads);
  if (projects.some(({ status }) => isProblem(status))) {
    const affected = workloads.filter(({ status }) => isProblem(status)).map(({ object }) => object.metadata.name);
    return affected.length > 0 ? `Affects ${listed(affected)}` : "";
  }
  const count = (key: "ready" | "wanted"): number => workloads.reduce((sum, one) => sum + one[key], 0);
  if (count("wanted") === 0) return "";
  return `${count("ready").toLocaleString("en")} of ${counted(count("wanted"), "replica")} ready`;
}

function templateOf(object: KubeObject): PodTemplateSpec {
  if (object.kind === "Pod") return object as PodTemplateSpec;
  return (
    (object.kind === "CronJob" ? (object as CronJob).spec.jobTemplate : (object as Deployment)).spec?.template ?? {}
  );
}

export const hasRollouts = (kind: Kind): boolean =>
  [DEPLOYMENTS, STATEFULSETS, DAEMONSETS].some((one) => qualifiedResource(one) === qualifiedResource(kind));

/** Whether to offer Scale. A second replica of a database would corrupt its volume, or have data of its own. */
export function isScalable(kind: Kind, object: KubeObject): boolean {
  if (!hasRollouts(kind) || kind.kind === "DaemonSet" || standbyCountOf(object) > 0) return false;
  const { replicas = 1, template } = (object as Deployment).spec;
  const isDatabase = isComposeService(object) && template.spec?.containers.some(({ image }) => isDatabaseImage(image));
  // Any other number needs a way back to 1.
  return !(isDatabase || exclusiveVolumes(object).length > 0) || (replicas !== 1 && !isStopped(object));
}

/** Identifies a workload in its project, and in commands. */
export const referenceTo = ({ kind, object }: Pick<Workload, "kind" | "object">): string =>
  `${kind.kind.toLowerCase()}/${object.metadata.name}`;

/** Returns the query that selects the present and past pods of workloads. */
export function podQueryOf(workloads: readonly Workload[]): { labelSelector?: string[]; pod?: string } {
  const selectors = workloads.map(({ object, template }) => {
    const selector = lastingSelectorOf(object);
    return formatLabelSelector(selector ?? { matchLabels: template.metadata?.labels ?? {} });
  });
  const labelSelector = [...new Set(selectors.filter((one) => one !== ""))];
  if (labelSelector.length > 0) return { labelSelector };
  // An empty selector would select the whole namespace.
  return { pod: workloads.flatMap(({ pods }) => pods).at(-1)?.pod.metadata.name ?? "-" };
}

/** Returns the names of the ConfigMaps, Secrets and claims that a workload's template or pods refer to. */
export function referencedNames({ template, pods }: Workload): Record<"configMaps" | "secrets" | "claims", string[]> {
  const keys = [...referencesOf({ metadata: { name: "" }, spec: { ...template.spec!, imagePullSecrets: [] } })];
  const names = (kind: ReferencedKind): string[] => {
    const prefix = referenceKey(kind, "", "");
    return keys.filter((key) => key.startsWith(prefix)).map((key) => key.slice(prefix.length));
  };
  return {
    configMaps: names("configmaps").filter((name) => name !== "kube-root-ca.crt"),
    secrets: names("secrets"),
    claims: [...new Set([template.spec, ...pods.map(({ pod }) => pod.spec)].flatMap(claimsOf))],
  };
}
