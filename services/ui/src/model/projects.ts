import {
  type CronJob,
  type Deployment,
  type Job,
  type KubeObject,
  type Pod,
  type PodTemplateSpec,
  type ReferencedKind,
  claimsOf,
  controllerOf,
  countsOf,
  formatLabelSelector,
  referenceKey,
  referencesOf,
} from "@trireme/api";
import { COMPOSE_MANAGER, PART_OF_LABEL } from "@trireme/extensions";
import { qualifiedResource } from "@trireme/history";
import { CRONJOBS, DAEMONSETS, DEPLOYMENTS, JOBS, type Kind, PODS, STATEFULSETS } from "./kinds.ts";
import { type Status, podStatus, urgencyOf, workloadStatus } from "./status.ts";

export interface PodView {
  readonly pod: Pod;
  readonly status: Status;
}

export interface Workload {
  readonly kind: Kind;
  readonly object: KubeObject;
  readonly template: PodTemplateSpec;
  readonly pods: readonly PodView[];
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
  /** That of its most urgent workload. */
  readonly status: Status;
}

export const WORKLOAD_KINDS: readonly Kind[] = [DEPLOYMENTS, STATEFULSETS, DAEMONSETS, CRONJOBS, JOBS, PODS];

const HELM_RELEASE = "meta.helm.sh/release-name";
const INSTANCE_LABEL = "app.kubernetes.io/instance";

/** Returns the name of the project that an object is labelled with. */
export function projectNameOf({ labels, annotations }: KubeObject["metadata"]): string | undefined {
  return annotations?.[HELM_RELEASE] || labels?.[PART_OF_LABEL] || labels?.[INSTANCE_LABEL] || undefined;
}

/** Groups objects of {@link WORKLOAD_KINDS} into projects, the most urgent first. */
export function projectsOf(objects: readonly KubeObject[], now: number): ProjectView[] {
  const known = new Set(objects.map(keyOf));
  const owned = Map.groupBy(objects, (object) => {
    const owner = ownerKeyOf(object);
    // A workload of an operator, or a pod of an unknown kind of controller, stands for itself.
    return owner !== undefined && known.has(owner) ? owner : undefined;
  });
  const workloads = (owned.get(undefined) ?? [])
    // The pods of a deleted workload take a moment to end.
    .filter((object) => object.kind !== "Pod" || !object.metadata.deletionTimestamp || !controllerOf(object))
    .map((object): Workload => {
      const children = owned.get(keyOf(object)) ?? [];
      const jobs = children.filter(({ kind }) => kind === "Job") as Job[];
      const all = [object, ...children, ...jobs.flatMap((job) => owned.get(keyOf(job)) ?? [])];
      const pods = (all.filter(({ kind }) => kind === "Pod") as Pod[]).map((pod) => viewOf(pod, now));
      return toWorkload(object, pods, jobs);
    });
  const nameOf = ({ object }: Workload): string =>
    projectNameOf(object.metadata) ??
    (object.kind === "Pod" ? ownerOf(object)?.name : undefined) ??
    object.metadata.name;
  return [...Map.groupBy(workloads, (one) => `${one.object.metadata.namespace}/${nameOf(one)}`).values()]
    .map((group): ProjectView => {
      const { metadata } = group[0]!.object;
      const isCompose = group.some((one) =>
        one.object.metadata.managedFields?.some((it) => it.manager === COMPOSE_MANAGER),
      );
      return {
        namespace: metadata.namespace ?? "",
        name: nameOf(group[0]!),
        source: isCompose ? "compose" : metadata.annotations?.[HELM_RELEASE] ? "helm" : "manifest",
        workloads: group.toSorted((a, b) => compare(a.object.metadata.name, b.object.metadata.name)),
        status: group.map(({ status }) => status).reduce((a, b) => (urgencyOf(b) > urgencyOf(a) ? b : a)),
      };
    })
    .toSorted((a, b) => rankOf(b) - rankOf(a) || compare(a.name, b.name) || compare(a.namespace, b.namespace));
}

/** Only problems change the order, so that rows do not move during a rollout. */
const rankOf = ({ status }: ProjectView): number => ["warning", "failed"].indexOf(status.tone);
const compare = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0);
const keyOf = ({ kind, metadata }: KubeObject): string => `${metadata.namespace}/${kind}/${metadata.name}`;

/** Views of ready pods, which do not depend on the time. */
const views = new WeakMap<Pod, PodView>();

function viewOf(pod: Pod, now: number): PodView {
  const view = views.get(pod) ?? { pod, status: podStatus(pod, now) };
  if (view.status.tone === "ok") views.set(pod, view);
  return view;
}

/** Returns the controller of an object. The Deployment of a pod follows from its ReplicaSet's name. */
function ownerOf(object: KubeObject): { kind: string; name: string } | undefined {
  const owner = controllerOf(object);
  const suffix = `-${object.metadata.labels?.["pod-template-hash"]}`;
  const isDeployed = owner?.kind === "ReplicaSet" && owner.name.endsWith(suffix);
  return isDeployed ? { kind: "Deployment", name: owner.name.slice(0, -suffix.length) } : owner;
}

function ownerKeyOf(object: KubeObject): string | undefined {
  const owner = ownerOf(object);
  return owner && `${object.metadata.namespace}/${owner.kind}/${owner.name}`;
}

function toWorkload(object: KubeObject, pods: readonly PodView[], jobs: readonly Job[]): Workload {
  const kind = WORKLOAD_KINDS.find((one) => one.kind === object.kind)!;
  const statuses = pods.map(({ status }) => status);
  const status = workloadStatus(object, statuses, jobs);
  const ready = statuses.filter(({ tone }) => tone === "ok").length;
  const active = statuses.filter(({ tone }) => tone !== "idle").length;
  const wanted = hasRollouts(kind) && status.label !== "Completed" ? countsOf(kind.kind, object).wanted : active;
  return { kind, object, template: templateOf(object), pods, status, ready, wanted };
}

function templateOf(object: KubeObject): PodTemplateSpec {
  if (object.kind === "Pod") return object as PodTemplateSpec;
  return (
    (object.kind === "CronJob" ? (object as CronJob).spec.jobTemplate : (object as Deployment)).spec?.template ?? {}
  );
}

export const hasRollouts = (kind: Kind): boolean =>
  [DEPLOYMENTS, STATEFULSETS, DAEMONSETS].some((one) => qualifiedResource(one) === qualifiedResource(kind));

/** Returns the query that selects the present and past pods of workloads. */
export function podQueryOf(workloads: readonly Workload[]): { labelSelector?: string[]; pod?: string } {
  const selectors = workloads.map(({ object, template }) => {
    const { selector } = (object as Partial<Deployment>).spec ?? {};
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
