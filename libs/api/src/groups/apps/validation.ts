import { AUTO_ROLLBACK } from "../../annotations.ts";
import { immutable } from "../../behavior/metadata.ts";
import { notNegative, validateIntOrPercent } from "../../behavior/numbers.ts";
import { Problems } from "../../values/field-error.ts";
import { dnsLabelProblems } from "../../values/names.ts";
import type { PodTemplateSpec } from "../core/pods/schema.ts";
import { validateSelectorAndTemplate } from "../core/pods/validation/pod.ts";
import { validateClaimSpec } from "../core/volumes/validation.ts";
import type {
  ControllerRevision,
  DaemonSet,
  Deployment,
  DeploymentSpec,
  ReplicaSet,
  StatefulSet,
  StatefulSetSpec,
} from "./schema.ts";

export function validateDeployment({ metadata, spec }: Deployment, problems: Problems): void {
  const rollback = metadata?.annotations?.[AUTO_ROLLBACK] ?? "false";
  if (rollback !== "true" && rollback !== "false") {
    problems.notSupported(`metadata.annotations[${AUTO_ROLLBACK}]`, rollback, ["false", "true"]);
  }
  if (spec === undefined) return;
  validateSelectorAndTemplate(spec.selector, spec.template, problems);
  for (const key of ["replicas", "minReadySeconds", "revisionHistoryLimit", "progressDeadlineSeconds"] as const) {
    notNegative(spec[key], `spec.${key}`, problems);
  }
  const { progressDeadlineSeconds: deadline, minReadySeconds: ready = 0 } = spec;
  if (deadline !== undefined && deadline <= ready) {
    problems.invalid("spec.progressDeadlineSeconds", deadline, "must be greater than minReadySeconds");
  }
  validateStrategy(spec, problems);
}

export function validateReplicaSet({ spec }: ReplicaSet, problems: Problems): void {
  if (spec === undefined) return;
  validateSelectorAndTemplate(spec.selector, spec.template, problems);
  notNegative(spec.replicas, "spec.replicas", problems);
  notNegative(spec.minReadySeconds, "spec.minReadySeconds", problems);
}

/** Rejects changes to the selector, which would orphan pods. */
export function validateWorkloadUpdate(
  { spec }: Deployment | ReplicaSet | DaemonSet,
  { spec: old }: Deployment | ReplicaSet | DaemonSet,
  problems: Problems,
): void {
  immutable("spec.selector", spec?.selector, old?.selector, problems);
}

function validateStrategy({ strategy }: DeploymentSpec, problems: Problems): void {
  const rolling = strategy?.rollingUpdate;
  if (strategy?.type === "Recreate" && rolling !== undefined) {
    problems.forbidden("spec.strategy.rollingUpdate", "may not be specified when strategy `type` is 'Recreate'");
    return;
  }
  validateSteps(rolling, "spec.strategy.rollingUpdate", problems);
  if (rolling !== undefined && isZero(rolling.maxUnavailable) && isZero(rolling.maxSurge)) {
    problems.invalid(
      "spec.strategy.rollingUpdate.maxUnavailable",
      rolling.maxUnavailable,
      "may not be 0 when `maxSurge` is 0",
    );
  }
}

/** Validates `maxUnavailable` and `maxSurge` of a rolling update. `isSurgeShare` limits the latter to 100%. */
export function validateSteps(
  rolling: { maxUnavailable?: number | string; maxSurge?: number | string } | undefined,
  path: string,
  problems: Problems,
  isSurgeShare = false,
): void {
  for (const key of ["maxUnavailable", "maxSurge"] as const) {
    const value = rolling?.[key];
    const at = `${path}.${key}`;
    if (value !== undefined) validateIntOrPercent(value, at, problems, key === "maxUnavailable" || isSurgeShare);
  }
}

export function isZero(value: number | string | undefined): boolean {
  return value === 0 || value === "0%";
}

export function validateDaemonSet({ spec }: DaemonSet, problems: Problems): void {
  if (spec === undefined) return;
  validateSelectorAndTemplate(spec.selector, spec.template, problems);
  notNegative(spec.minReadySeconds, "spec.minReadySeconds", problems);
  notNegative(spec.revisionHistoryLimit, "spec.revisionHistoryLimit", problems);
  const rolling = spec.updateStrategy?.rollingUpdate;
  const at = "spec.updateStrategy.rollingUpdate";
  validateSteps(rolling, at, problems, true);
  if (rolling === undefined) return;
  if (rolling.maxSurge !== undefined && !isZero(rolling.maxSurge)) {
    if (isZero(rolling.maxUnavailable)) return;
    problems.invalid(`${at}.maxSurge`, rolling.maxSurge, "may not be set when maxUnavailable is non-zero");
  } else if (isZero(rolling.maxUnavailable)) {
    problems.invalid(`${at}.maxUnavailable`, rolling.maxUnavailable, "cannot be 0 when maxSurge is 0");
  }
}

export function validateStatefulSet({ spec }: StatefulSet, problems: Problems): void {
  if (spec === undefined) return;
  validateSelectorAndTemplate(spec.selector, withClaims(spec), problems);
  for (const key of ["replicas", "minReadySeconds", "revisionHistoryLimit"] as const) {
    notNegative(spec[key], `spec.${key}`, problems);
  }
  if (spec.serviceName) problems.each("spec.serviceName", spec.serviceName, dnsLabelProblems(spec.serviceName));
  notNegative(spec.ordinals?.start, "spec.ordinals.start", problems);
  const rolling = spec.updateStrategy?.rollingUpdate;
  notNegative(rolling?.partition, "spec.updateStrategy.rollingUpdate.partition", problems);
  validateSteps(rolling, "spec.updateStrategy.rollingUpdate", problems);
  if (isZero(rolling?.maxUnavailable)) {
    problems.invalid("spec.updateStrategy.rollingUpdate.maxUnavailable", rolling?.maxUnavailable, "cannot be 0");
  }
  if (rolling !== undefined && spec.updateStrategy?.type === "OnDelete") {
    problems.invalid("spec.updateStrategy.rollingUpdate", rolling, "only allowed for updateStrategy 'RollingUpdate'");
  }
  for (const key of ["whenDeleted", "whenScaled"] as const) {
    const policy = spec.persistentVolumeClaimRetentionPolicy?.[key];
    if (!policy || policy === "Retain" || policy === "Delete") continue;
    problems.notSupported(`spec.persistentVolumeClaimRetentionPolicy.${key}`, policy, ["Retain", "Delete"]);
  }
  for (const [index, template] of (spec.volumeClaimTemplates ?? []).entries()) {
    const at = `spec.volumeClaimTemplates[${index}]`;
    if (!template.metadata?.name) problems.required(`${at}.metadata.name`);
    else problems.each(`${at}.metadata.name`, template.metadata.name, dnsLabelProblems(template.metadata.name));
    if (template.spec !== undefined) validateClaimSpec(template.spec, `${at}.spec`, problems);
  }
}

/** Returns the pod template with a volume added for each volume claim template, as in the StatefulSet's pods. */
function withClaims({ template, volumeClaimTemplates = [] }: StatefulSetSpec): PodTemplateSpec | undefined {
  if (template?.spec === undefined || volumeClaimTemplates.length === 0) return template;
  const names = new Set(volumeClaimTemplates.map(({ metadata }) => metadata?.name ?? ""));
  const volumes = [
    ...(template.spec.volumes ?? []).filter(({ name }) => !names.has(name)),
    ...[...names].map((name) => ({ name, persistentVolumeClaim: { claimName: name } })),
  ];
  return { ...template, spec: { ...template.spec, volumes } };
}

const MUTABLE: ReadonlySet<string> = new Set([
  "replicas",
  "ordinals",
  "template",
  "updateStrategy",
  "revisionHistoryLimit",
  "persistentVolumeClaimRetentionPolicy",
  "minReadySeconds",
]);

/** Rejects changes to fields that determine pod identity. */
export function validateStatefulSetUpdate({ spec }: StatefulSet, { spec: old }: StatefulSet, problems: Problems): void {
  const keep = (of: object | undefined): object =>
    Object.fromEntries(Object.entries(of ?? {}).filter(([key]) => !MUTABLE.has(key)));
  const kept = new Problems();
  immutable("spec", keep(spec), keep(old), kept);
  if (kept.list.length === 0) return;
  const fields = [...MUTABLE].map((field) => `'${field}'`);
  const words = `${fields.slice(0, -1).join(", ")} and ${fields.at(-1)}`;
  problems.forbidden("spec", `updates to statefulset spec for fields other than ${words} are forbidden`);
}

export function validateControllerRevision({ data, revision }: ControllerRevision, problems: Problems): void {
  if (data === undefined) problems.required("data");
  notNegative(revision, "revision", problems);
}

export function validateControllerRevisionUpdate(
  { data }: ControllerRevision,
  { data: old }: ControllerRevision,
  problems: Problems,
): void {
  immutable("data", data, old, problems);
}
