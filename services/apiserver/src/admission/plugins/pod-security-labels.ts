/**
 * Pod Security admission for namespaces: validates their labels and warns of existing pods that violate a new level.
 */
import {
  type LevelVersion,
  PODS,
  type Pod,
  type Resource,
  controllerOf,
  formatLevel,
  invalidObject,
  isStricter,
  podSecurityViolations,
} from "@trireme/api";
import type { ClusterSettings } from "@trireme/contracts";
import type { ClusterReads } from "../../registry/admission.ts";
import { deepEqual } from "../../registry/equality.ts";
import { type AdmissionPlugin, isCore } from "../plugin.ts";
import { policyOf } from "./pod-security.ts";
import { settingsOf } from "../settings.ts";

/**
 * Maximum number of existing pods checked when the enforce level is tightened (about 20 ms). Kubernetes stops at 3000
 * pods or one second.
 */
const MAX_CHECKED_PODS = 1000;

export const podSecurityLabels: AdmissionPlugin = {
  name: "PodSecurityLabels",
  appliesTo: ({ resource, subresource }) => isCore(resource, "namespaces") && subresource === undefined,
  validate({ resource, object, old, cluster }) {
    const { name, labels } = object.metadata;
    const settings = settingsOf(cluster);
    const { policy, errors } = policyOf(settings, name, labels);
    const before = old === undefined ? undefined : policyOf(settings, name, old.metadata.labels);
    if (errors.length > 0 && !deepEqual(errors, before?.errors)) throw invalidObject(resource, name, errors);
    const { enforce } = policy;
    const isExempt = settings["pod-security.exempt-namespaces"].includes(name);
    if (isExempt && !deepEqual(labels, old?.metadata.labels) && enforce.level !== "privileged") {
      return [
        `namespace "${name}" is exempt from Pod Security, and the policy (enforce=${formatLevel(enforce)}) will be ignored`,
      ];
    }
    if (before === undefined || isExempt || !isTightened(enforce, before.policy.enforce)) return [];
    return warningsOf(name, enforce, settings, cluster);
  },
};

function isTightened(now: LevelVersion, before: LevelVersion): boolean {
  if (now.level === "privileged") return false;
  return now.version === before.version ? isStricter(now.level, before.level) : true;
}

/** Returns warnings for existing pods that violate `level`, grouped by violation as in Kubernetes. */
function warningsOf(
  namespace: string,
  level: LevelVersion,
  settings: ClusterSettings,
  cluster: ClusterReads,
): string[] {
  const exempt = settings["pod-security.exempt-runtime-classes"];
  const pods = [...cluster.list(PODS as Resource, namespace)]
    .map((pod) => pod as Pod)
    .filter(({ spec }) => !exempt.includes(spec.runtimeClassName ?? ""));
  const checked = onePerOwnerFirst(pods).slice(0, MAX_CHECKED_PODS);
  const byReason = new Map<string, string[]>();
  for (const { metadata, spec } of checked) {
    const found = podSecurityViolations(level, { annotations: metadata.annotations ?? {}, spec });
    if (found.length === 0) continue;
    const reason = found.map((one) => one.reason).join(", ");
    byReason.set(reason, [...(byReason.get(reason) ?? []), metadata.name]);
  }
  const title = `existing pods in namespace "${namespace}" violate the new PodSecurity enforce level "${formatLevel(level)}"`;
  const counts = `first ${checked.length} of ${pods.length} existing pods`;
  return [
    ...(checked.length < pods.length ? [`new PodSecurity enforce level only checked against the ${counts}`] : []),
    ...(byReason.size > 0 ? [title] : []),
    ...[...byReason].map(([reason, names]) => `${summaryOf(names)}: ${reason}`).toSorted(),
  ];
}

function summaryOf(names: readonly string[]): string {
  const first = names.toSorted()[0]!;
  const others = names.length - 1;
  if (others === 0) return first;
  return `${first} (and ${others} other ${others === 1 ? "pod" : "pods"})`;
}

/** Orders pods so that one pod per controller comes first, followed by the remaining replicas. */
function onePerOwnerFirst(pods: readonly Pod[]): Pod[] {
  const seen = new Set<string>();
  const first: Pod[] = [];
  const more: Pod[] = [];
  for (const pod of pods) {
    const owner = controllerOf(pod)?.uid;
    (owner !== undefined && seen.has(owner) ? more : first).push(pod);
    if (owner !== undefined) seen.add(owner);
  }
  return [...first, ...more];
}
