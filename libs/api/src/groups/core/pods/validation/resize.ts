import type { Problems } from "../../../../values/field-error.ts";
import { jsonEqual } from "../../../../values/json.ts";
import type { Container } from "../container-schema.ts";
import { qosClassOf } from "../qos.ts";
import type { Pod, PodSpec } from "../schema.ts";

const RESIZABLE = ["cpu", "memory"];
const RESTART_POLICIES = ["NotRequired", "RestartContainer"];
const LISTS = ["containers", "initContainers"] as const;

/** Validates the `resizePolicy` of a container at `path`. */
export function validateResizePolicy(container: Container, spec: PodSpec, path: string, problems: Problems): void {
  const at = `${path}.resizePolicy`;
  const seen = new Set<string>();
  for (const [index, { resourceName = "", restartPolicy = "" }] of (container.resizePolicy ?? []).entries()) {
    if (seen.has(resourceName)) problems.duplicate(`${at}[${index}]`, resourceName);
    seen.add(resourceName);
    for (const [value, supported] of [
      [resourceName, RESIZABLE],
      [restartPolicy, RESTART_POLICIES],
    ] as const) {
      if (value === "") problems.required(at);
      else if (!supported.includes(value)) problems.notSupported(at, value, supported);
    }
    if (spec.restartPolicy === "Never" && restartPolicy !== "NotRequired") {
      problems.invalid(at, restartPolicy, "must be 'NotRequired' when `restartPolicy` is 'Never'");
    }
  }
}

/** Validates an update of the `resize` subresource, which discards all changes except those checked here. */
export function validatePodResize(pod: Pod, old: Pod, problems: Problems): void {
  if (old.spec.os?.name === "windows") return problems.forbidden("spec", "windows pods cannot be resized");
  if (qosClassOf(pod) !== qosClassOf(old)) {
    problems.invalid("spec", qosClassOf(old), "Pod QOS Class may not change as a result of resizing");
  }
  // As in Kubernetes, a node that supports resizing reports the resources of running containers.
  const running = old.status?.containerStatuses?.find(({ state }) => state?.running !== undefined);
  if (running !== undefined && running.resources === undefined) {
    problems.forbidden("spec", "Pod running on node without support for resize");
  }
  if (!LISTS.map((list) => hasSameContainers(pod.spec, old.spec, list, problems)).every(Boolean)) return;
  for (const list of LISTS) {
    for (const [index, before] of (old.spec[list] ?? []).entries()) {
      const container = pod.spec[list]![index]!;
      if (list === "initContainers" && before.restartPolicy !== "Always") {
        if (jsonEqual(container, before)) continue;
        problems.forbidden("spec", "resources for non-sidecar init containers are immutable");
        continue;
      }
      for (const part of ["requests", "limits"] as const) {
        const kept = container.resources?.[part] ?? {};
        if (Object.keys(before.resources?.[part] ?? {}).every((name) => Object.hasOwn(kept, name))) continue;
        problems.forbidden(`spec.${list}[${index}].resources.${part}`, `resource ${part} cannot be removed`);
      }
      if (jsonEqual(immutableResources(container), immutableResources(before))) continue;
      const of = list === "containers" ? "" : " for sidecar containers";
      problems.forbidden("spec", `only cpu and memory resources${of} are mutable`);
    }
  }
}

function hasSameContainers(spec: PodSpec, old: PodSpec, list: (typeof LISTS)[number], problems: Problems): boolean {
  const now = spec[list] ?? [];
  const before = old[list] ?? [];
  if (now.length !== before.length) {
    problems.forbidden(`spec.${list}`, `${list} may not be added or removed on resize`);
    return false;
  }
  const moved = [...now.keys()].filter((index) => now[index]!.name !== before[index]!.name);
  for (const index of moved) {
    problems.forbidden(`spec.${list}[${index}].name`, `${list} may not be renamed or reordered on resize`);
  }
  return moved.length === 0;
}

function immutableResources({ resources }: Container): unknown {
  const others = (amounts: object = {}): object =>
    Object.fromEntries(Object.entries(amounts).filter(([name]) => !RESIZABLE.includes(name)));
  return [others(resources?.requests), others(resources?.limits), resources?.claims ?? []];
}
