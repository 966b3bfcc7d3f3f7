import { isQuantity, parseQuantity } from "../../../values/quantity.ts";
import type { Pod } from "./schema.ts";

/**
 * Returns the pod's QoS class: Guaranteed if every container has CPU and memory limits equal to its requests,
 * BestEffort if no container has CPU or memory requests or limits, and Burstable otherwise.
 */
export function qosClassOf(pod: Pod): "Guaranteed" | "Burstable" | "BestEffort" {
  const containers = [...(pod.spec?.containers ?? []), ...(pod.spec?.initContainers ?? [])];
  let isGuaranteed = true;
  let hasAny = false;
  for (const { resources } of containers) {
    for (const name of ["cpu", "memory"]) {
      const limit = nanosOf(resources?.limits?.[name]);
      const request = nanosOf(resources?.requests?.[name] ?? resources?.limits?.[name]);
      if (limit > 0n || request > 0n) hasAny = true;
      if (limit === 0n || limit !== request) isGuaranteed = false;
    }
  }
  if (!hasAny) return "BestEffort";
  return isGuaranteed ? "Guaranteed" : "Burstable";
}

/** Returns 0 for a missing or malformed quantity, because a new pod's QoS class is computed before validation. */
function nanosOf(quantity: string | number | undefined): bigint {
  return quantity !== undefined && isQuantity(quantity) ? parseQuantity(quantity).nanos : 0n;
}
