import type { Problems } from "../../../../values/field-error.ts";
import { dnsLabelProblems, dnsSubdomainProblems, qualifiedNameProblems } from "../../../../values/names.ts";
import { parseQuantity } from "../../../../values/quantity.ts";
import type { Container } from "../container-schema.ts";
import type { PodSpec } from "../schema.ts";
import { validateResources } from "./container.ts";

/** Returns the containers and init containers of a pod, each with its path. */
export function containersOf(spec: PodSpec, path: string): (readonly [at: string, container: Container])[] {
  return (["initContainers", "containers"] as const).flatMap((list) =>
    (spec[list] ?? []).map((container, index) => [`${path}.${list}[${index}]`, container] as const),
  );
}

/** Validates the gates and claims of a pod, and the fields of its containers that depend on fields of the pod. */
export function validateReferences(spec: PodSpec, path: string, problems: Problems): void {
  for (const [index, { conditionType }] of (spec.readinessGates ?? []).entries()) {
    problems.each(
      `${path}.readinessGates[${index}].conditionType`,
      conditionType,
      qualifiedNameProblems(conditionType),
    );
  }
  const gates = new Set<string>();
  for (const [index, { name }] of (spec.schedulingGates ?? []).entries()) {
    const at = `${path}.schedulingGates[${index}]`;
    if (name) problems.each(at, name, qualifiedNameProblems(name));
    if (gates.has(name)) problems.duplicate(at, name);
    gates.add(name);
  }
  validateResources(spec.resources, `${path}.resources`, problems);
  if (spec.resources?.claims) {
    problems.forbidden(`${path}.resources.claims`, "claims may not be set for Resources at pod-level");
  }
  if (spec.overhead) validateResources({ limits: spec.overhead }, `${path}.overhead`, problems);
  const claims = validateClaims(spec, path, problems);
  const volumes = new Map(spec.volumes?.map((volume) => [volume.name, volume]));
  for (const [at, container] of containersOf(spec, path)) {
    for (const [index, { name }] of (container.resources?.claims ?? []).entries()) {
      if (name && !claims.has(name)) problems.notFound(`${at}.resources.claims[${index}]`, name);
    }
    for (const [index, { name }] of (container.volumeDevices ?? []).entries()) {
      const volume = volumes.get(name);
      if (!volume || volume.persistentVolumeClaim || volume.ephemeral) continue;
      const detail = "can only use volume source type of PersistentVolumeClaim or Ephemeral for block mode";
      problems.invalid(`${at}.volumeDevices[${index}].name`, name, detail);
    }
    for (const [index, { valueFrom }] of (container.env ?? []).entries()) {
      const name = valueFrom?.fileKeyRef?.volumeName;
      if (!name || volumes.get(name)?.emptyDir) continue;
      problems.invalid(`${at}.env[${index}].valueFrom.fileKeyRef.volumeName`, name, "must name an emptyDir volume");
    }
    validateAgainstPod(container, spec, at, problems);
  }
}

function validateAgainstPod(
  { lifecycle, resources }: Container,
  spec: PodSpec,
  path: string,
  problems: Problems,
): void {
  const grace = Math.max(0, Number(spec.terminationGracePeriodSeconds ?? Infinity));
  for (const hook of ["postStart", "preStop"] as const) {
    const seconds = lifecycle?.[hook]?.sleep?.seconds ?? 0;
    if (seconds >= 0 && seconds <= grace) continue;
    const detail = `must be non-negative and less than terminationGracePeriodSeconds (${grace})`;
    problems.invalid(`${path}.lifecycle.${hook}.sleep`, seconds, detail);
  }
  for (const name of ["cpu", "memory"]) {
    const own = resources?.limits?.[name];
    const most = spec.resources?.limits?.[name];
    if (own === undefined || most === undefined || parseQuantity(own).cmp(parseQuantity(most)) <= 0) continue;
    problems.invalid(`${path}.resources.limits[${name}]`, own, `must be less than or equal to pod limits of ${most}`);
  }
}

/** Validates `resourceClaims` and returns their names. */
function validateClaims({ resourceClaims = [] }: PodSpec, path: string, problems: Problems): Set<string> {
  const names = new Set<string>();
  for (const [index, { name, ...sources }] of resourceClaims.entries()) {
    const at = `${path}.resourceClaims[${index}]`;
    if (name) problems.each(`${at}.name`, name, dnsLabelProblems(name));
    if (names.has(name)) problems.duplicate(`${at}.name`, name);
    names.add(name);
    if (Object.keys(sources).length !== 1) {
      problems.invalid(at, name, "must specify one of: `resourceClaimName`, `resourceClaimTemplateName`");
    }
    for (const [key, value] of Object.entries(sources))
      problems.each(`${at}.${key}`, value, dnsSubdomainProblems(value));
  }
  return names;
}
