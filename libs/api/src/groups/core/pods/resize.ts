/** Resources of pods that are resized in place. The spec has the desired amounts, and the status the actual ones. */
import { jsonEqual } from "../../../values/json.ts";
import { parseQuantity } from "../../../values/quantity.ts";
import type { Container } from "./container-schema.ts";
import type { Pod } from "./schema.ts";
import type { ContainerStatus } from "./status-schema.ts";

/** Condition of a pod whose node has not allocated the resources of its spec. The reason is Deferred or Infeasible. */
export const RESIZE_PENDING = "PodResizePending";
/** Condition of a pod whose containers do not have the allocated resources yet. */
export const RESIZE_IN_PROGRESS = "PodResizeInProgress";

type ResourceList = Readonly<Record<string, string>>;

/** Returns the pod with other resources for its containers and init containers, or itself if none differ. */
export function withResources(pod: Pod, resourcesOf: (container: Container) => Container["resources"]): Pod {
  let { spec } = pod;
  for (const list of ["containers", "initContainers"] as const) {
    for (const [index, container] of (spec[list] ?? []).entries()) {
      const resources = resourcesOf(container);
      if (resources === undefined || jsonEqual(resources, container.resources ?? {})) continue;
      spec = { ...spec, [list]: spec[list]!.with(index, { ...container, resources }) };
    }
  }
  return spec === pod.spec ? pod : { ...pod, spec };
}

/** Returns the status of a container or init container. */
export function containerStatusOf({ status }: Pod, name: string): ContainerStatus | undefined {
  const isNamed = (one: ContainerStatus): boolean => one.name === name;
  return status?.containerStatuses?.find(isNamed) ?? status?.initContainerStatuses?.find(isNamed);
}

/**
 * Returns the pod with the resources that count for scheduling and quota: the largest of the desired, allocated and
 * actual amounts. The desired amounts do not count once the node has reported them as infeasible.
 */
export function withAccountedResources(pod: Pod): Pod {
  const isInfeasible = pod.status?.conditions?.some(
    ({ type, reason, observedGeneration }) =>
      type === RESIZE_PENDING && reason === "Infeasible" && observedGeneration === pod.metadata.generation,
  );
  return withResources(pod, ({ name, resources }) => {
    const { allocatedResources, resources: actual } = containerStatusOf(pod, name) ?? {};
    if (actual === undefined) return undefined;
    const desired = isInfeasible ? undefined : resources;
    const requests = largest(desired?.requests, allocatedResources, actual.requests);
    const limits = largest(desired?.limits, actual.limits);
    return { ...(requests && { requests }), ...(limits && { limits }) };
  });
}

function largest(...lists: (ResourceList | undefined)[]): ResourceList | undefined {
  const found = new Map<string, string>();
  for (const [name, amount] of lists.flatMap((list) => Object.entries(list ?? {}))) {
    const other = found.get(name);
    const isLarger = other === undefined || (other !== amount && parseQuantity(amount).cmp(parseQuantity(other)) > 0);
    if (isLarger) found.set(name, amount);
  }
  return found.size === 0 ? undefined : Object.fromEntries(found);
}
