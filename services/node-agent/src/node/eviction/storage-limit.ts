import type { Container, Pod } from "@trireme/api";
import { Quantity, parseQuantity } from "@trireme/api";
import type { PodUse } from "./victim.ts";

/** Whether any of the pod's containers has an `ephemeral-storage` limit. */
export function hasStorageLimit({ spec }: Pod): boolean {
  return spec.containers.some((container) => limitOf(container) !== undefined);
}

/**
 * Returns kubelet's message if a container exceeds its `ephemeral-storage` limit, or if the pod, including logs and
 * volumes, exceeds the sum of the limits. The sum applies only if all containers have a limit. Pure.
 */
export function exceededStorage({ pod, used, containers }: PodUse): string | undefined {
  let sum: Quantity | undefined = Quantity.zero;
  for (const container of pod.spec.containers) {
    const limit = limitOf(container);
    if (limit !== undefined && (containers.get(container.name) ?? 0) > limit.value) {
      return `Container ${container.name} exceeded its local ephemeral storage limit "${limit}". `;
    }
    sum = limit === undefined ? undefined : sum?.add(limit);
  }
  if (sum === undefined || used <= sum.value) return undefined;
  return `Pod ephemeral local storage usage exceeds the total limit of containers ${sum}. `;
}

function limitOf({ resources }: Container): Quantity | undefined {
  const limit = resources?.limits?.["ephemeral-storage"];
  return limit === undefined ? undefined : parseQuantity(limit);
}
