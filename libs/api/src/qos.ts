import type { Pod } from "./kinds.ts";
import { isQuantity, parseQuantity } from "./quantity.ts";

/** Guaranteed if the limits of CPU and memory equal the requests in all containers, BestEffort if there are none. */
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

/** Returns 0 for a missing or malformed quantity: the class of a new pod is computed before validation. */
function nanosOf(quantity: string | number | undefined): bigint {
  return quantity !== undefined && isQuantity(quantity) ? parseQuantity(quantity).nanos : 0n;
}
