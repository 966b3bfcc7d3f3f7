import { type KubeObject, parseQuantity, parseTime } from "@trireme/api";
import type { Exposition, SampleLabels } from "@trireme/telemetry";

/** Adds a sample, unless its value is undefined. */
export type Add = (labels: SampleLabels, value: number | undefined) => void;

/** Writes a gauge family. `each` adds the samples of one object. */
export function perObject<T>(
  out: Exposition,
  objects: readonly T[],
  name: string,
  help: string,
  each: (object: T, add: Add) => void,
): void {
  const family = out.family(name, "gauge", help);
  for (const object of objects) each(object, (labels, value) => value !== undefined && family.add(labels, value));
}

/** Converts an API timestamp to seconds since the epoch. */
export function secondsOf(time: string | undefined): number | undefined {
  const ms = time === undefined ? undefined : parseTime(time);
  return ms === undefined ? undefined : ms / 1000;
}

/** Formats a boolean label like kube-state-metrics. */
export function flagged(value: boolean): string {
  return value ? "true" : "false";
}

/** Converts a name to a label name like kube-state-metrics: `nvidia.com/gpu` -> `nvidia_com_gpu`. */
export function sanitized(name: string): string {
  return name.replaceAll(/[^a-zA-Z0-9_]/g, "_");
}

/** Returns a quantity's unit and value. CPU is measured in cores. */
export function measured(
  resource: string,
  quantity: string | number,
): { readonly unit: string; readonly value: number } {
  const amount = parseQuantity(quantity);
  if (resource === "cpu") return { unit: "core", value: amount.milli / 1000 };
  const isBytes = resource === "memory" || resource.endsWith("storage") || resource.startsWith("hugepages-");
  return { unit: isBytes ? "byte" : "integer", value: amount.value };
}

/** Returns the `owner_*` metric labels for each owner reference, or one set of empty values if there are none. */
export function ownerLabels(object: KubeObject): readonly SampleLabels[] {
  const owners = object.metadata.ownerReferences ?? [];
  if (owners.length === 0) return [{ owner_kind: "", owner_name: "", owner_is_controller: "" }];
  return owners.map(({ kind, name, controller }) => ({
    owner_kind: kind,
    owner_name: name,
    owner_is_controller: flagged(controller === true),
  }));
}

/** Adds the three samples of a condition, which have true, false and unknown in `label`. */
export function addCondition(add: Add, labels: SampleLabels, status: string | undefined, label = "status"): void {
  for (const one of ["true", "false", "unknown"]) {
    add({ ...labels, [label]: one }, (status ?? "Unknown").toLowerCase() === one ? 1 : 0);
  }
}
