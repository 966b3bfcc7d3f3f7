import { AUTO_ROLLBACK } from "../auto-rollback.ts";
import type {
  DaemonSet,
  Deployment,
  DeploymentSpec,
  LabelSelector,
  PodTemplate,
  PodTemplateSpec,
  ReplicaSet,
  ReplicationController,
} from "../kinds.ts";
import { labelSelectorMatches } from "../selectors.ts";
import type { Problems } from "./field-error.ts";
import { immutable, validateLabels, validateSelector } from "./metadata.ts";
import { validateTemplate } from "./pod.ts";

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

export function validateReplicationController({ spec }: ReplicationController, problems: Problems): void {
  if (spec === undefined) return;
  notNegative(spec.replicas, "spec.replicas", problems);
  notNegative(spec.minReadySeconds, "spec.minReadySeconds", problems);
  validateLabels(spec.selector, "spec.selector", problems);
  const { selector = {}, template } = spec;
  if (Object.keys(selector).length === 0) problems.required("spec.selector");
  if (template === undefined) {
    problems.required("spec.template");
    return;
  }
  const labels = template.metadata?.labels ?? {};
  if (!labelSelectorMatches({ matchLabels: selector }, labels)) {
    problems.invalid("spec.template.metadata.labels", labels, "`selector` does not match template `labels`");
  }
  validateTemplate(template, "spec.template", problems);
}

/** Validates a PodTemplate. Any restart policy is allowed, since the template may be used for Jobs. */
export function validatePodTemplate({ template }: PodTemplate, problems: Problems): void {
  if (template === undefined) problems.required("template.spec.containers");
  else validateTemplate(template, "template", problems, ["Always", "OnFailure", "Never"]);
}

/** Rejects changes to the selector, which would orphan pods. */
export function validateWorkloadUpdate(
  { spec }: Deployment | ReplicaSet | DaemonSet,
  { spec: old }: Deployment | ReplicaSet | DaemonSet,
  problems: Problems,
): void {
  immutable("spec.selector", spec?.selector, old?.selector, problems);
}

/** Checks that the selector is not empty and matches the template. */
export function validateSelectorAndTemplate(
  selector: LabelSelector | undefined,
  template: PodTemplateSpec | undefined,
  problems: Problems,
  restartPolicies?: readonly string[],
): void {
  const labels = template?.metadata?.labels ?? {};
  if (selector !== undefined) validateSelector(selector, "spec.selector", problems);
  if (selector !== undefined && problems.has("spec.selector")) {
    problems.invalid("spec.selector", selector, "invalid label selector");
  } else if (selector === undefined || !labelSelectorMatches(selector, labels)) {
    problems.invalid("spec.template.metadata.labels", labels, "`selector` does not match template `labels`");
  } else if (Object.keys(selector.matchLabels ?? {}).length + (selector.matchExpressions?.length ?? 0) === 0) {
    problems.invalid("spec.selector", selector, "empty selector is invalid for deployment");
  }
  if (template !== undefined) validateTemplate(template, "spec.template", problems, restartPolicies);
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

/** Validates an integer or a percentage. If `isShare` is set, the percentage must not exceed 100%. */
export function validateIntOrPercent(value: number | string, path: string, problems: Problems, isShare = true): void {
  if (typeof value === "number") notNegative(value, path, problems);
  else if (!/^\d+%$/.test(value)) {
    problems.invalid(path, value, "a valid percent string must be a numeric string followed by an ending '%'");
  } else if (isShare && Number(value.slice(0, -1)) > 100) {
    problems.invalid(path, value, "must not be greater than 100%");
  }
}

export function notNegative(value: number | undefined, path: string, problems: Problems): void {
  if (value !== undefined && value < 0) problems.invalid(path, value, "must be greater than or equal to 0");
}
