import type { Container, Pod } from "../kinds.ts";
import { type Quantity, parseQuantity } from "../quantity.ts";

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
  const total = new Map(a);
  for (const [name, amount] of b) total.set(name, total.get(name)?.add(amount) ?? amount);
  return total;
}

/** Filters amounts to the given resource names. */
export function maskAmounts(amounts: Amounts, names: { has(name: string): boolean }): Map<string, Quantity> {
  return new Map([...amounts].filter(([name]) => names.has(name)));
}

function larger(a: Amounts, b: Amounts): Map<string, Quantity> {
  const out = new Map(a);
  for (const [name, amount] of b) if ((out.get(name)?.cmp(amount) ?? -1) < 0) out.set(name, amount);
  return out;
}

/**
 * Returns a pod's effective requests or limits, as in Kubernetes: pod overhead plus the larger of (a) the sum of all
 * containers and sidecars and (b) the peak of any init container plus the sidecars started before it.
 */
export function podAmounts({ spec }: Pod, part: "requests" | "limits"): Map<string, Quantity> {
  const of = ({ resources }: Container): Amounts => parseAmounts(resources?.[part]);
  let running = spec.containers.map(of).reduce(addAmounts, new Map());
  let sidecars: Amounts = new Map();
  let starting: Amounts = new Map();
  for (const container of spec.initContainers ?? []) {
    if (container.restartPolicy === "Always") {
      running = addAmounts(running, of(container));
      sidecars = addAmounts(sidecars, of(container));
      starting = larger(starting, sidecars);
    } else starting = larger(starting, addAmounts(sidecars, of(container)));
  }
  const total = larger(running, starting);
  const overhead = [...parseAmounts(spec.overhead)].filter(([name]) => part === "requests" || total.has(name));
  return addAmounts(total, new Map(overhead));
}
