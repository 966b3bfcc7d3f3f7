import { immutable, validateSelector } from "../../../behavior/metadata.ts";
import type { Problems } from "../../../values/field-error.ts";
import { jsonEqual } from "../../../values/json.ts";
import { dnsSubdomainProblems } from "../../../values/names.ts";
import { isQuantity, parseQuantity } from "../../../values/quantity.ts";
import { mayRebind } from "./claim-status.ts";
import { validateReplaceRequest, validateVolumeData } from "./data-validation.ts";
import { validateNodeSelector } from "../node-selector-validation.ts";
import { validateDriverSource } from "./driver-validation.ts";
import { type PersistentVolume, type PersistentVolumeClaim, PersistentVolumeSource } from "./schema.ts";
import type { PersistentVolumeClaimSpec } from "./source-schema.ts";

const ACCESS_MODES = ["ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod"];
const VOLUME_MODES = ["Block", "Filesystem"];
// As in Kubernetes, a second source is reported, not `hostPath`.
const SOURCES = [...new Set(["hostPath", ...Object.keys(PersistentVolumeSource.fields)])];

export function validatePersistentVolume({ spec, status }: PersistentVolume, problems: Problems): void {
  if (status?.data) validateVolumeData(status.data, "status.data", problems);
  if (spec === undefined) return;
  validateAccessModes(spec.accessModes, "spec.accessModes", problems);
  const size = spec.capacity?.["storage"];
  if (size === undefined) problems.required("spec.capacity", "storage must be specified");
  else mustBePositive(size, "spec.capacity[storage]", problems);
  const sources = SOURCES.filter((source) => Object.hasOwn(spec, source));
  if (sources.length === 0) problems.required("spec", "must specify a volume type");
  // Kubernetes accepts a flexVolume beside another source.
  for (const source of sources.slice(1).filter((name) => name !== "flexVolume")) {
    problems.forbidden(`spec.${source}`, "may not specify more than 1 volume type");
  }
  if (sources.length === 1) validateDriverSource(spec, "spec", problems);
  if (spec.volumeAttributesClassName !== undefined && spec.csi === undefined) {
    problems.required("spec.csi", "has to be specified when using volumeAttributesClassName");
  }
  for (const source of ["hostPath", "local"] as const) {
    const path = spec[source]?.path;
    if (path?.split("/").includes("..")) problems.invalid(`spec.${source}.path`, path, "must not contain '..'");
  }
  if (spec.hostPath?.path === "/" && spec.persistentVolumeReclaimPolicy === "Recycle") {
    problems.forbidden("spec.persistentVolumeReclaimPolicy", "may not be 'recycle' for a hostPath mount of '/'");
  }
  if (spec.local !== undefined && spec.nodeAffinity?.required === undefined) {
    problems.required("spec.nodeAffinity", "Local volume requires node affinity");
  }
  if (spec.nodeAffinity?.required)
    validateNodeSelector(spec.nodeAffinity.required, "spec.nodeAffinity.required", problems);
  else if (spec.nodeAffinity) problems.required("spec.nodeAffinity.required", "must specify required node constraints");
  validateClassAndMode(spec, problems);
}

/** Rejects changes to the volume source, the volume mode and, once set, the node affinity. */
export function validatePersistentVolumeUpdate(
  { spec, status }: PersistentVolume,
  { spec: old, status: before }: PersistentVolume,
  problems: Problems,
): void {
  const { epoch = 0, home } = status?.data ?? {};
  if (epoch < (before?.data?.epoch ?? 0)) problems.invalid("status.data.epoch", epoch, "must not decrease");
  // One write moves a volume. Deleting and creating it would lose it in a crash between the two.
  const mayMove = home !== before?.data?.home;
  const sourceOf = (of: PersistentVolume["spec"]): object =>
    Object.fromEntries(Object.entries(of ?? {}).filter(([key]) => SOURCES.includes(key)));
  if (!mayMove && !jsonEqual(sourceOf(spec), sourceOf(old))) {
    problems.forbidden("spec.persistentvolumesource", "spec.persistentvolumesource is immutable after creation");
  }
  immutable("spec.volumeMode", spec?.volumeMode, old?.volumeMode, problems);
  if (!mayMove && old?.nodeAffinity !== undefined) {
    immutable("spec.nodeAffinity", spec?.nodeAffinity, old.nodeAffinity, problems);
  }
}

export function validatePersistentVolumeClaim({ spec }: PersistentVolumeClaim, problems: Problems): void {
  if (spec === undefined) return;
  const { replace, ...standard } = spec;
  validateClaimSpec(standard, "spec", problems);
  if (replace) validateReplaceRequest(replace, "spec.replace", problems);
}

/** Validates the spec of a claim or claim template. */
export function validateClaimSpec(spec: PersistentVolumeClaimSpec, path: string, problems: Problems): void {
  validateAccessModes(spec.accessModes, `${path}.accessModes`, problems);
  if (spec.selector !== undefined) validateSelector(spec.selector, `${path}.selector`, problems);
  const size = spec.resources?.requests?.["storage"];
  if (size === undefined) problems.required(`${path}.resources[storage]`);
  else mustBePositive(size, `${path}.resources[storage]`, problems);
  validateClassAndMode(spec, problems, path);
  validateDataSource(spec, path, problems);
  if (spec.replace) problems.forbidden(`${path}.replace`, "may not be set in a template");
}

/** Validates a claim's `dataSource` and `dataSourceRef`. Unsupported sources are reported by the provisioner. */
function validateDataSource(
  { dataSource, dataSourceRef }: PersistentVolumeClaimSpec,
  path: string,
  problems: Problems,
) {
  for (const [field, source] of Object.entries({ dataSource, dataSourceRef })) {
    if (source === undefined) continue;
    const { apiGroup, kind } = source;
    if (!apiGroup && kind !== "PersistentVolumeClaim") {
      const message = "must be 'PersistentVolumeClaim' when referencing the default apiGroup";
      problems.invalid(`${path}.${field}`, kind, message);
    } else if (apiGroup) problems.each(`${path}.${field}.apiGroup`, apiGroup, dnsSubdomainProblems(apiGroup));
  }
  if (dataSource === undefined || dataSourceRef === undefined) return;
  if (dataSourceRef.namespace) {
    const message = "may not be specified when dataSourceRef.namespace is specified";
    problems.invalid(`${path}.dataSource`, dataSource, message);
  } else if (
    (["apiGroup", "kind", "name"] as const).some((key) => (dataSource[key] ?? "") !== (dataSourceRef[key] ?? ""))
  ) {
    problems.invalid(`${path}.dataSource`, dataSource, "must match dataSourceRef");
  }
}

/** Rejects PVC spec changes, except for setting `volumeName` and `storageClassName` once, and resizing a bound claim. */
export function validatePersistentVolumeClaimUpdate(
  { spec }: PersistentVolumeClaim,
  { spec: old, status }: PersistentVolumeClaim,
  problems: Problems,
): void {
  const next = { ...spec };
  if (mayRebind(status, next.volumeName, next.storageClassName)) {
    // The new volume may have other modes. They change only in the write that switches to it.
    if (next.volumeName !== old.volumeName) next.accessModes = old.accessModes!;
    next.volumeName = old.volumeName!;
    if (old.storageClassName === undefined) delete next.storageClassName;
    else next.storageClassName = old.storageClassName;
  }
  if (old?.volumeName === undefined) delete next.volumeName;
  if (old?.storageClassName === undefined && old?.volumeName === undefined) delete next.storageClassName;
  const [size, before] = [spec, old].map((one) => one?.resources?.requests?.["storage"]);
  if (status?.phase === "Bound" && size !== undefined && isQuantity(size) && before !== undefined) {
    next.resources = { ...next.resources, requests: { ...next.resources?.requests, storage: before } };
    // A request may be lowered only to retry an expansion that has not succeeded.
    const { nanos } = parseQuantity(size);
    if (nanos < parseQuantity(before).nanos && nanos <= parseQuantity(status.capacity?.["storage"] ?? before).nanos) {
      problems.forbidden("spec.resources.requests.storage", "field can not be less than status.capacity");
    }
  }
  const mutable = { replace: {}, ...(status?.phase === "Bound" && { volumeAttributesClassName: "" }) };
  if (status?.currentVolumeAttributesClassName && old?.volumeAttributesClassName && !spec?.volumeAttributesClassName) {
    problems.forbidden("spec.volumeAttributesClassName", "cannot be removed once a class has been applied");
  }
  if (jsonEqual({ ...next, ...mutable }, { ...old, ...mutable })) return;
  problems.forbidden(
    "spec",
    "spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims",
  );
}

function validateAccessModes(modes: readonly string[] | undefined, path: string, problems: Problems): void {
  if (modes === undefined || modes.length === 0) problems.required(path, "at least 1 access mode is required");
  for (const mode of modes ?? []) {
    if (!ACCESS_MODES.includes(mode)) problems.notSupported(path, mode, ACCESS_MODES);
  }
  if (modes?.includes("ReadWriteOncePod") && modes.length > 1) {
    problems.forbidden(path, "may not use ReadWriteOncePod with other access modes");
  }
}

function validateClassAndMode(
  {
    volumeMode,
    ...names
  }: Pick<PersistentVolumeClaimSpec, "storageClassName" | "volumeAttributesClassName" | "volumeMode">,
  problems: Problems,
  path = "spec",
): void {
  for (const key of ["storageClassName", "volumeAttributesClassName"] as const) {
    if (names[key]) problems.each(`${path}.${key}`, names[key], dnsSubdomainProblems(names[key]));
  }
  if (volumeMode !== undefined && !VOLUME_MODES.includes(volumeMode)) {
    problems.notSupported(`${path}.volumeMode`, volumeMode, VOLUME_MODES);
  }
}

function mustBePositive(size: string, path: string, problems: Problems): void {
  if (isQuantity(size) && parseQuantity(size).nanos <= 0n) {
    problems.invalid(path, size, "must be greater than zero");
  }
}
