import { TriremeError } from "@trireme/base";
import type { EvictionThreshold } from "@trireme/contracts";
import { fillsDisk, shortagesOf } from "../../model/pressure.ts";

/** Size and free space of a file system, in bytes. */
export interface DiskSpace {
  readonly total: number;
  readonly free: number;
}

/** An image for a `pod` of this node may take a part of the reserve, so that a failover works on a short disk. */
export type Purpose = "pod" | "stock";

/** Keeps images out of the disk space that volumes need. Both methods throw Forbidden if `bytes` do not fit. */
export interface DiskRoom {
  /** Removes unused images first, if the disk would be almost full and `bytes` then fit. */
  makeRoom(bytes: number, purpose?: Purpose): Promise<void>;
  checkRoom(bytes: number): Promise<void>;
}

export interface RoomRequest {
  readonly node: string;
  readonly disk: DiskSpace;
  readonly thresholds: readonly EvictionThreshold[];
  readonly bytes: number;
  readonly purpose: Purpose;
  /** The bytes that the removal of other images would free. */
  readonly gain?: number;
}

/** Throws Forbidden if writing `bytes` would put the node under disk pressure. Pure. */
export function requireRoom({ bytes, disk, gain = 0, node, purpose, thresholds }: RoomRequest): void {
  // The runtime has not reported its disk.
  if (disk.total === 0) return;
  const [shortage] = shortagesOf(thresholds, {
    "nodefs.available": { available: disk.free + gain - bytes, capacity: disk.total },
  });
  if (shortage === undefined || (purpose === "pod" && !fillsDisk(shortage))) return;
  const reason = `it needs ${mebibytes(bytes)}, ${mebibytes(disk.free)} are free, and ${mebibytes(shortage.threshold)} are reserved`;
  throw new TriremeError("Forbidden", `the image does not fit on the disk of node "${node}": ${reason}`, {
    fix: "free space on that node, or remove images with `tri image rm`",
  });
}

const mebibytes = (bytes: number): string => `${Math.ceil(bytes / 2 ** 20)} MiB`;
