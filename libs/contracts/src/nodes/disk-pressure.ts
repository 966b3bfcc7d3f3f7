/** Reason of the condition DiskPressure while the disk still has room for new pods, which then only prefer other nodes. */
export const DISK_IS_LOW = "DiskIsLow";
