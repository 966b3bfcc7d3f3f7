import { type Container, type Pod, parseQuantity, withAccountedResources } from "@trireme/api";

/** Amounts by resource name: `cpu` in millicores, all others in their base unit. */
export type ResourceAmounts = Readonly<Record<string, number>>;

// Default requests for scoring, as in Kubernetes. Otherwise pods without requests would pile up on one node.
const ASSUMED_CPU_MILLI = 100;
const ASSUMED_MEMORY_BYTES = 200 * 1024 * 1024;

/** Parses a `requests`, `limits` or `allocatable` map. */
export function amountsOf(quantities: Readonly<Record<string, string>> | undefined): ResourceAmounts {
  const amounts: Record<string, number> = {};
  for (const [name, quantity] of Object.entries(quantities ?? {})) {
    const parsed = parseQuantity(quantity);
    amounts[name] = name === "cpu" ? parsed.milli : parsed.value;
  }
  return amounts;
}

/**
 * Returns a pod's effective requests: max(containers + sidecars, each init container + earlier sidecars) plus pod
 * overhead. Also requests 1 of the `pods` resource. During a resize, the larger of the old and new requests count.
 */
export function podRequests(pod: Pod): ResourceAmounts {
  return combine(pod, containerRequests);
}

/** Like {@link podRequests}, but substitutes defaults for missing CPU and memory requests. For scoring only. */
export function podRequestsForScoring(pod: Pod): ResourceAmounts {
  return combine(pod, (container) => {
    const requests = containerRequests(container);
    return {
      ...requests,
      cpu: requests["cpu"] ?? ASSUMED_CPU_MILLI,
      memory: requests["memory"] ?? ASSUMED_MEMORY_BYTES,
    };
  });
}

function combine(stored: Pod, requestsOf: (container: Container) => ResourceAmounts): ResourceAmounts {
  const pod = withAccountedResources(stored);
  const running: Record<string, number> = {};
  for (const container of pod.spec.containers) addTo(running, requestsOf(container));
  const sidecars: Record<string, number> = {};
  const starting: Record<string, number> = {};
  for (const container of pod.spec.initContainers ?? []) {
    const isSidecar = container.restartPolicy === "Always";
    const needed = requestsOf(container);
    if (isSidecar) {
      addTo(running, needed);
      addTo(sidecars, needed);
    } else {
      // For resources that this container does not request, `running` already includes the sidecars.
      const beside = Object.fromEntries(Object.keys(needed).map((name) => [name, sidecars[name] ?? 0]));
      addTo(beside, needed);
      raiseTo(starting, beside);
    }
  }
  raiseTo(running, starting);
  addTo(running, amountsOf(pod.spec.overhead));
  running["pods"] = 1;
  return running;
}

function containerRequests(container: Container): ResourceAmounts {
  // Requests default to limits. The apiserver applies this default, but not to templates.
  return amountsOf({ ...container.resources?.limits, ...container.resources?.requests });
}

/** Adds `more` to `total` in place, or subtracts it if `sign` is -1. */
export function addTo(total: Record<string, number>, more: ResourceAmounts, sign: 1 | -1 = 1): void {
  for (const name in more) total[name] = (total[name] ?? 0) + sign * more[name]!;
}

function raiseTo(total: Record<string, number>, least: ResourceAmounts): void {
  for (const [name, amount] of Object.entries(least)) total[name] = Math.max(total[name] ?? 0, amount);
}
