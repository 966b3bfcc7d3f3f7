import { type Node, type Pod, isPodTerminal, parseQuantity, podAmounts } from "@trireme/api";
import { formatBytes, formatCpu } from "./format.ts";

/** Millicores and bytes. */
export interface Amounts {
  readonly cpu: number;
  readonly memory: number;
}

export const MEASURES = [
  { key: "cpu", field: "cpuMillicores", name: "CPU", format: formatCpu },
  { key: "memory", field: "memoryBytes", name: "Memory", format: formatBytes },
] as const;

export function amountsOf(quantities: Readonly<Record<string, string>> | undefined): Amounts {
  return { cpu: parseQuantity(quantities?.cpu ?? 0).milli, memory: parseQuantity(quantities?.memory ?? 0).value };
}

export function sum(all: readonly Amounts[]): Amounts {
  return all.reduce((a, b) => ({ cpu: a.cpu + b.cpu, memory: a.memory + b.memory }), { cpu: 0, memory: 0 });
}

export const allocatableOf = ({ status }: Node): Amounts => amountsOf(status?.allocatable);

const parsed = { requests: new WeakMap<Pod, Amounts>(), limits: new WeakMap<Pod, Amounts>() };

/** Returns what a pod reserves, or may use. Zero if it sets no value or has ended. */
export function amountsOfPod(pod: Pod, part: "requests" | "limits" = "requests"): Amounts {
  let amounts = parsed[part].get(pod);
  if (amounts === undefined) {
    const all = isPodTerminal(pod) ? undefined : podAmounts(pod, part);
    amounts = { cpu: all?.get("cpu")?.milli ?? 0, memory: all?.get("memory")?.value ?? 0 };
    parsed[part].set(pod, amounts);
  }
  return amounts;
}
