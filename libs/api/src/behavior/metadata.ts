import type { LabelSelector, ObjectMeta } from "../schema/meta.ts";
import type { KubeObject, Resource } from "../schema/resource.ts";
import type { Problems } from "../values/field-error.ts";
import { jsonEqual } from "../values/json.ts";
import {
  dnsLabelProblems,
  dnsSubdomainProblems,
  labelValueProblems,
  pathSegmentProblems,
  qualifiedNameProblems,
} from "../values/names.ts";

/** Maximum total size of annotations, as in Kubernetes. */
export const ANNOTATIONS_BYTES = 256 * 1024;

export function validateMetadata(resource: Resource, { metadata }: KubeObject, problems: Problems): void {
  const { name, generateName, namespace } = metadata;
  const check = nameCheckOf(resource);
  if (generateName) problems.each("metadata.generateName", generateName, check(generateName.replace(/-$/, "a")));
  if (name) problems.each("metadata.name", name, check(name));
  else problems.required("metadata.name", "name or generateName is required");
  if (resource.namespaced) {
    if (!namespace) problems.required("metadata.namespace");
    else problems.each("metadata.namespace", namespace, dnsLabelProblems(namespace));
  } else if (namespace) {
    problems.forbidden("metadata.namespace", "not allowed on this type");
  }
  validateLabels(metadata.labels, "metadata.labels", problems);
  validateAnnotations(metadata.annotations, "metadata.annotations", problems);
  validateOwners(metadata, problems);
  for (const [index, finalizer] of (metadata.finalizers ?? []).entries()) {
    const checkFinalizer =
      resource.kind === "Namespace" && !resource.custom ? finalizerProblems : qualifiedNameProblems;
    problems.each(`metadata.finalizers[${index}]`, finalizer, checkFinalizer(finalizer));
  }
}

/** Validates a finalizer of a Namespace. */
export function finalizerProblems(name: string): string[] {
  if (name.includes("/")) return qualifiedNameProblems(name);
  const isStandard = ["kubernetes", "orphan", "foregroundDeletion"].includes(name);
  return isStandard ? [] : ["name is neither a standard finalizer name nor is it fully qualified"];
}

function nameCheckOf({ group, kind }: Resource): (name: string) => string[] {
  // RBAC object and CSR names may contain colons, as in `system:node`.
  if (group === "rbac.authorization.k8s.io" || group === "certificates.k8s.io") return pathSegmentProblems;
  // Kind-specific validation checks that these names are an IP address or `<version>.<group>`.
  if (kind === "IPAddress" || kind === "APIService") return pathSegmentProblems;
  if (group === "policy") return pathSegmentProblems;
  if (group !== "") return dnsSubdomainProblems;
  // Events are named after their involved object, which may be a role with colons in its name.
  if (kind === "Event") return pathSegmentProblems;
  return kind === "Namespace" || kind === "Service" ? dnsLabelProblems : dnsSubdomainProblems;
}

function validateOwners({ ownerReferences }: ObjectMeta, problems: Problems): void {
  for (const { apiVersion } of ownerReferences ?? []) {
    if (apiVersion === "" || /^(?:[^/]*\/)?[^/]+$/.test(apiVersion)) continue;
    problems.invalid("metadata.ownerReferences.apiVersion", apiVersion, "version must not be empty");
  }
  const controllers = (ownerReferences ?? []).filter((owner) => owner.controller === true);
  if (controllers.length > 1) {
    problems.invalid(
      "metadata.ownerReferences",
      controllers.map((owner) => `${owner.kind}/${owner.name}`),
      "Only one reference can have Controller set to true",
    );
  }
}

export function validateLabels(labels: Record<string, string> | undefined, path: string, problems: Problems): void {
  for (const [key, value] of Object.entries(labels ?? {})) {
    problems.each(path, key, qualifiedNameProblems(key));
    problems.each(path, value, labelValueProblems(value));
  }
}

/** Validates the keys and the total size of annotations. */
export function validateAnnotations(
  annotations: Record<string, string> | undefined,
  path: string,
  problems: Problems,
): void {
  let size = 0;
  for (const [key, value] of Object.entries(annotations ?? {})) {
    problems.each(path, key, qualifiedNameProblems(key.toLowerCase()));
    size += key.length + value.length;
  }
  if (size > ANNOTATIONS_BYTES) problems.tooLong(path, ANNOTATIONS_BYTES);
}

export function validateSelector(selector: LabelSelector, path: string, problems: Problems): void {
  validateLabels(selector.matchLabels, `${path}.matchLabels`, problems);
  for (const [index, { key, operator, values = [] }] of (selector.matchExpressions ?? []).entries()) {
    const at = `${path}.matchExpressions[${index}]`;
    if (key) problems.each(`${at}.key`, key, qualifiedNameProblems(key));
    if ((operator === "In" || operator === "NotIn") && values.length === 0) {
      problems.required(`${at}.values`, "must be specified when `operator` is 'In' or 'NotIn'");
    }
    if ((operator === "Exists" || operator === "DoesNotExist") && values.length > 0) {
      problems.forbidden(`${at}.values`, "may not be specified when `operator` is 'Exists' or 'DoesNotExist'");
    }
    for (const [valueIndex, value] of values.entries()) {
      problems.each(`${at}.values[${valueIndex}]`, value, labelValueProblems(value));
    }
  }
}

/** Reports an error if an immutable field has changed. */
export function immutable(path: string, value: unknown, old: unknown, problems: Problems): void {
  if (!jsonEqual(value ?? null, old ?? null)) problems.invalid(path, value ?? null, "field is immutable");
}

export function validateMetadataUpdate(
  { metadata }: KubeObject,
  { metadata: old }: KubeObject,
  problems: Problems,
): void {
  for (const key of ["name", "namespace", "uid", "creationTimestamp", "deletionTimestamp"] as const) {
    immutable(`metadata.${key}`, metadata[key], old[key], problems);
  }
  if (old.deletionTimestamp === undefined) return;
  const present = new Set(old.finalizers);
  const added = (metadata.finalizers ?? []).filter((finalizer) => !present.has(finalizer));
  if (added.length > 0) {
    problems.forbidden(
      "metadata.finalizers",
      `no new finalizers can be added if the object is being deleted, found new finalizers: ${added.join(", ")}`,
    );
  }
}
