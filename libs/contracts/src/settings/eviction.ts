import { parseQuantity } from "@trireme/api";
import { type Setting, pattern } from "./setting.ts";

/** Signals for node-pressure eviction, named as in the kubelet. */
export type EvictionSignal = "memory.available" | "nodefs.available" | "nodefs.inodesFree" | "pid.available";

const SIGNALS: readonly EvictionSignal[] = [
  "memory.available",
  "nodefs.available",
  "nodefs.inodesFree",
  "pid.available",
];

/** Minimum that must remain available: an absolute quantity, or a fraction of capacity from 0 to 1. */
export interface EvictionThreshold {
  readonly signal: EvictionSignal;
  readonly least: { readonly amount: number } | { readonly share: number };
}

const DEFAULT = "memory.available<100Mi,nodefs.available<10%,nodefs.inodesFree<5%,pid.available<5%";

/** Thresholds in kubelet's format, such as `memory.available<100Mi,nodefs.available<10%`. */
export const EVICTION_SETTING: Setting<string> = pattern(
  (text) => parseThresholds(text) !== undefined,
  `SIGNAL<AMOUNT or SIGNAL<PERCENT%, separated by commas; signals are ${SIGNALS.join(", ")}`,
  DEFAULT,
  "A node stops pods if it has less than this free. A percentage for nodefs.available, its disk, is capped at 5Gi.",
);

/** Parses the eviction thresholds setting. Returns an empty list if it is invalid. */
export function evictionThresholds(text: string): readonly EvictionThreshold[] {
  return parseThresholds(text) ?? [];
}

function parseThresholds(text: string): readonly EvictionThreshold[] | undefined {
  const found = new Map<EvictionSignal, EvictionThreshold>();
  for (const part of text.split(",").filter((one) => one.trim() !== "")) {
    const [name, value = ""] = part.split("<").map((word) => word.trim());
    const signal = SIGNALS.find((one) => one === name);
    const least = parseLeast(value);
    if (signal === undefined || least === undefined || found.has(signal)) return undefined;
    found.set(signal, { signal, least });
  }
  return [...found.values()];
}

function parseLeast(text: string): EvictionThreshold["least"] | undefined {
  const percent = /^(\d{1,3}(?:\.\d+)?)%$/.exec(text);
  if (percent !== null) return Number(percent[1]) <= 100 ? { share: Number(percent[1]) / 100 } : undefined;
  return /^\d+(?:\.\d+)?(?:k|[KMGT]i?)?$/.test(text) ? { amount: parseQuantity(text).value } : undefined;
}
