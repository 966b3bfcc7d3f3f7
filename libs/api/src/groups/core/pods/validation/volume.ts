import type { Problems } from "../../../../values/field-error.ts";
import { dnsLabelProblems } from "../../../../values/names.ts";
import { parseQuantity } from "../../../../values/quantity.ts";
import type { KeyToPath } from "../../reference-schema.ts";
import { validateDriverSource } from "../../volumes/driver-validation.ts";
import { type DownwardAPIVolumeFile, type Volume, VolumeSource } from "../../volumes/source-schema.ts";
import { validateClaimSpec } from "../../volumes/validation.ts";
import { validateFieldRef, validateRelativePath, validateResourceRef } from "./container.ts";

const SOURCES = Object.keys(VolumeSource.fields);
const MODE_MAX = 0o777;
/** Bounds of the lifetime of a projected token, as in Kubernetes. */
const TOKEN_SECONDS_MIN = 600;
const TOKEN_SECONDS_MAX = 2 ** 32;
/** Pod fields that a downward API file can reference with `fieldRef`. */
const FILE_FIELDS = ["annotations", "labels", "name", "namespace", "uid"].map((field) => `metadata.${field}`);

/** Validates the volumes of a Pod or template, and returns the names of the valid ones, which can be mounted. */
export function validateVolumes(volumes: readonly Volume[], path: string, problems: Problems): Set<string> {
  const names = new Set<string>();
  for (const [index, volume] of volumes.entries()) {
    const at = `${path}[${index}]`;
    if (volume.name) {
      problems.each(`${at}.name`, volume.name, dnsLabelProblems(volume.name));
      if (names.has(volume.name)) problems.duplicate(`${at}.name`, volume.name);
    }
    validateSource(volume, at, problems);
    if (!problems.has(at)) names.add(volume.name);
  }
  return names;
}

function validateSource(volume: Volume, path: string, problems: Problems): void {
  const sources = SOURCES.filter((source) => Object.hasOwn(volume, source));
  if (sources.length === 0) problems.required(path, "must specify a volume type");
  for (const source of sources.slice(1)) {
    problems.forbidden(`${path}.${source}`, "may not specify more than 1 volume type");
  }
  if (sources.length > 1) return;
  if (volume.hostPath?.path?.split("/").includes("..")) {
    problems.invalid(`${path}.hostPath.path`, volume.hostPath.path, "must not contain '..'");
  }
  const size = volume.emptyDir?.sizeLimit;
  if (size !== undefined && parseQuantity(size).nanos < 0n) {
    problems.forbidden(`${path}.emptyDir.sizeLimit`, "SizeLimit field must be a valid resource quantity");
  }
  if (volume.secret && !volume.secret.secretName) problems.required(`${path}.secret.secretName`);
  if (volume.configMap && !volume.configMap.name) problems.required(`${path}.configMap.name`);
  for (const kind of ["secret", "configMap", "downwardAPI", "projected"] as const) {
    validateMode(volume[kind]?.defaultMode, `${path}.${kind}.defaultMode`, problems);
  }
  validateItems(volume.secret?.items, `${path}.secret.items`, problems);
  validateItems(volume.configMap?.items, `${path}.configMap.items`, problems);
  validateDownwardItems(volume.downwardAPI?.items, `${path}.downwardAPI`, problems);
  validateProjections(volume, `${path}.projected`, problems);
  validateDriverSource(volume, path, problems);
  if (volume.ephemeral === undefined) return;
  const template = volume.ephemeral.volumeClaimTemplate;
  if (template === undefined) problems.required(`${path}.ephemeral.volumeClaimTemplate`);
  else validateClaimSpec(template.spec, `${path}.ephemeral.volumeClaimTemplate.spec`, problems);
}

function validateProjections({ projected }: Volume, path: string, problems: Problems): void {
  const files = new Set<string>();
  for (const [index, source] of (projected?.sources ?? []).entries()) {
    const at = `${path}.sources[${index}]`;
    if (Object.keys(source).length > 1) problems.forbidden(at, "may not specify more than 1 volume type per source");
    for (const kind of ["secret", "configMap"] as const) {
      if (source[kind] && !source[kind].name) problems.required(`${at}.${kind}.name`);
      validateItems(source[kind]?.items, `${at}.${kind}.items`, problems);
    }
    validateDownwardItems(source.downwardAPI?.items, `${at}.downwardAPI`, problems);
    for (const item of [source.secret, source.configMap, source.downwardAPI].flatMap<{ path: string }>(
      (one) => one?.items ?? [],
    )) {
      if (files.has(item.path)) problems.invalid(path, item.path, "conflicting duplicate paths");
      files.add(item.path);
    }
    if (source.serviceAccountToken === undefined) continue;
    const { path: file, expirationSeconds: seconds = TOKEN_SECONDS_MIN } = source.serviceAccountToken;
    validateRelativePath(file, `${at}.serviceAccountToken.path`, problems);
    if (seconds < TOKEN_SECONDS_MIN || seconds > TOKEN_SECONDS_MAX) {
      const detail = "may not specify a duration less than 10 minutes or larger than 2^32 seconds";
      problems.invalid(`${at}.serviceAccountToken.expirationSeconds`, seconds, detail);
    }
  }
}

function validateItems(items: readonly KeyToPath[] | undefined, path: string, problems: Problems): void {
  for (const [index, item] of (items ?? []).entries()) validateFile(item, `${path}[${index}]`, problems);
}

/** As in Kubernetes, the paths of these errors have no index. */
function validateDownwardItems(items: readonly DownwardAPIVolumeFile[] = [], path: string, problems: Problems): void {
  for (const item of items) {
    const { fieldRef, resourceFieldRef } = item;
    validateFile(item, path, problems);
    if (fieldRef) {
      validateFieldRef(fieldRef, FILE_FIELDS, `${path}.fieldRef`, problems);
      if (resourceFieldRef) {
        problems.invalid(path, "resource", "fieldRef and resourceFieldRef can not be specified simultaneously");
      }
    } else if (resourceFieldRef) {
      if (!resourceFieldRef.containerName) problems.required(`${path}.resourceFieldRef.containerName`);
      validateResourceRef(resourceFieldRef, `${path}.resourceFieldRef`, problems);
    } else problems.required(path, "one of fieldRef and resourceFieldRef is required");
  }
}

function validateFile({ path: file, mode }: { path: string; mode?: number }, path: string, problems: Problems): void {
  validateRelativePath(file, `${path}.path`, problems);
  // Names such as `..data` are reserved for the atomic update of a volume's files.
  if (/^\.\.[^/]/.test(file)) problems.invalid(`${path}.path`, file, "must not start with '..'");
  validateMode(mode, `${path}.mode`, problems);
}

function validateMode(mode: number | undefined, path: string, problems: Problems): void {
  if (mode !== undefined && (mode < 0 || mode > MODE_MAX)) {
    problems.invalid(path, mode, "must be a number between 0 and 0777 (octal), both inclusive");
  }
}
