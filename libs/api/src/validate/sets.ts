import type { ControllerRevision, DaemonSet, PodTemplateSpec, StatefulSet, StatefulSetSpec } from "../kinds.ts";
import { Problems } from "./field-error.ts";
import { immutable } from "./metadata.ts";
import { dnsLabelProblems } from "./names.ts";
import { validateClaimSpec } from "./storage.ts";
import { isZero, notNegative, validateSelectorAndTemplate, validateSteps } from "./workloads.ts";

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
