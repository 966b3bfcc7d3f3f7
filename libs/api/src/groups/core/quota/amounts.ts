import { type Quantity, parseQuantity } from "../../../values/quantity.ts";
import type { Container } from "../pods/container-schema.ts";
import type { Pod } from "../pods/schema.ts";

/** Quantities by resource name. A Map rather than an object, since the keys are user-controlled. */
export type Amounts = ReadonlyMap<string, Quantity>;

export function parseAmounts(quantities: Readonly<Record<string, string>> | undefined): Map<string, Quantity> {
  return new Map(Object.entries(quantities ?? {}).map(([name, text]) => [name, parseQuantity(text)]));
}

/** Converts amounts to a ResourceList, sorted by resource name. */
export function formatAmounts(amounts: Amounts): Record<string, string> {
  const entries = [...amounts].toSorted(([a], [b]) => (a < b ? -1 : 1));
  return Object.fromEntries(entries.map(([name, amount]) => [name, String(amount)]));
}

/** Returns the per-resource sum of `a` and `b`. */
export function addAmounts(a: Amounts, b: Amounts): Map<string, Quantity> {
  return addTo(new Map(a), b);
}

function addTo(total: Map<string, Quantity>, more: Amounts): Map<string, Quantity> {
  for (const [name, amount] of more) total.set(name, total.get(name)?.add(amount) ?? amount);
  return total;
}

/** Filters amounts to the given resource names. */
export function maskAmounts(amounts: Amounts, names: { has(name: string): boolean }): Map<string, Quantity> {
  return new Map([...amounts].filter(([name]) => names.has(name)));
}

function raiseTo(total: Map<string, Quantity>, least: Amounts): void {
  for (const [name, amount] of least) if ((total.get(name)?.cmp(amount) ?? -1) < 0) total.set(name, amount);
}

/**
 * Returns a pod's effective requests or limits, as in Kubernetes: pod overhead plus the larger of (a) the sum of all
 * containers and sidecars and (b) the peak of any init container plus the sidecars started before it.
 */
export function podAmounts({ spec }: Pod, part: "requests" | "limits"): Map<string, Quantity> {
  const of = ({ resources }: Container): Map<string, Quantity> => parseAmounts(resources?.[part]);
  const total = spec.containers.map(of).reduce(addTo, new Map());
  const sidecars = new Map<string, Quantity>();
  const starting = new Map<string, Quantity>();
  for (const container of spec.initContainers ?? []) {
    const own = of(container);
    if (container.restartPolicy === "Always") {
      addTo(total, own);
      addTo(sidecars, own);
    } else {
      // Only this container's resources need checking. For all others, `total` already covers the sidecars.
      for (const [name, amount] of own) own.set(name, sidecars.get(name)?.add(amount) ?? amount);
      raiseTo(starting, own);
    }
  }
  raiseTo(total, starting);
  const overhead = [...parseAmounts(spec.overhead)].filter(([name]) => part === "requests" || total.has(name));
  return addAmounts(total, new Map(overhead));
}
