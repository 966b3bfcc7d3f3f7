import { type Pod, Quantity, type QuantityFormat } from "@trireme/api";
import type { EvictionSignal } from "@trireme/contracts";
import { amountsOf, podRequests } from "@trireme/scheduling";
import { isCritical } from "../../model/priority.ts";
import { type Shortage, isOfDisk } from "../../model/pressure.ts";

/** Usage of one resource by a running pod. */
export interface PodUse {
  readonly pod: Pod;
  readonly used: number;
  /** Set if `used` is an undercount because some files could not be measured, usually because there are too many. */
  readonly isIncomplete?: true;
  /** Usage by container name, where it is known. */
  readonly containers: ReadonlyMap<string, number>;
}

/** Maps each eviction signal to kubelet's resource name and quantity format. */
export const RESOURCES: Readonly<Record<EvictionSignal, readonly [name: string, format: QuantityFormat]>> = {
  "memory.available": ["memory", "BinarySI"],
  "nodefs.available": ["ephemeral-storage", "BinarySI"],
  "nodefs.inodesFree": ["inodes", "DecimalSI"],
  "pid.available": ["pids", "DecimalSI"],
};

/** A pod of this size is worth evicting, whatever the threshold is. */
const LARGE_BYTES = 64 * 1024 * 1024;

/**
 * Returns the pod to evict. Like kubelet, ranks by whether usage exceeds requests, then by priority, then by the
 * excess. A pod that could not be fully measured counts as having the largest excess. Critical pods are never evicted.
 * Pure.
 */
export function victimOf(shortage: Shortage, uses: readonly PodUse[]): PodUse | undefined {
  const [resource] = RESOURCES[shortage.signal];
  const evictable = uses.filter(({ pod }) => !isCritical(pod));
  const ranked = (isOfDisk(shortage) ? freeingRoom(shortage, evictable) : evictable)
    .map((use) => ({
      use,
      excess: use.isIncomplete ? Number.MAX_SAFE_INTEGER : use.used - (podRequests(use.pod)[resource] ?? 0),
    }))
    .toSorted(
      (a, b) =>
        Number(b.excess > 0) - Number(a.excess > 0) ||
        (a.use.pod.spec.priority ?? 0) - (b.use.pod.spec.priority ?? 0) ||
        b.excess - a.excess,
    );
  return ranked[0]?.use;
}

/**
 * Returns the pods that hold at least a hundredth of the threshold, if together they would end the shortage or double
 * the room. Unlike kubelet, it returns none if volumes or other programs have filled the disk.
 */
function freeingRoom({ available, threshold }: Shortage, uses: readonly PodUse[]): readonly PodUse[] {
  const large = uses.filter(({ isIncomplete, used }) => isIncomplete ?? used >= Math.min(threshold / 100, LARGE_BYTES));
  const total = large.reduce((sum, { used }) => sum + used, 0);
  return total >= Math.min(threshold - available, available) ? large : large.filter(({ isIncomplete }) => isIncomplete);
}

/** Formats the eviction message as kubelet does. */
export function evictionMessage({ signal, available, threshold }: Shortage, { pod, containers }: PodUse): string {
  const [resource, unit] = RESOURCES[signal];
  const format = (value: number): string => Quantity.of(value, unit).toString();
  const parts = [
    `The node was low on resource: ${resource}. `,
    `Threshold quantity: ${format(threshold)}, available: ${format(available)}. `,
  ];
  for (const { name, resources } of pod.spec.containers) {
    const used = containers.get(name) ?? 0;
    const requested = amountsOf({ ...resources?.limits, ...resources?.requests })[resource] ?? 0;
    if (used <= requested) continue;
    const amounts = `was using ${format(used)}, request is ${format(requested)}`;
    parts.push(`Container ${name} ${amounts}, has larger consumption of ${resource}. `);
  }
  return parts.join("");
}
