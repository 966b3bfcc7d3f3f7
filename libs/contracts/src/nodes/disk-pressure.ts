/** Reason of the condition DiskPressure while the disk still has room for new pods, which then only prefer other nodes. */
export const DISK_IS_LOW = "DiskIsLow";

/** The page of an agent that returns a {@link DiskUsage} for each disk that has files of its machine. */
export const DISK_USAGE_PATH = "/stats/disk";

export interface DiskUsage {
  /** A folder on the disk. */
  readonly path: string;
  readonly freeBytes: number;
  /** Largest first. They add up to the used bytes of the disk. */
  readonly contents: readonly { readonly name: string; readonly bytes: number }[];
}

/** Returns the command that shows what fills the disks of a node. */
export const diskCommand = (node: string): string => `tri top nodes ${node} --disk`;
