import type { PersistentVolume, Pod, Volume } from "@trireme/api";

/** A volume that is ready to be mounted. */
export interface PreparedVolume {
  /** Path on the node. */
  readonly path: string;
  /** Forces read-only mounts, regardless of the volumeMount's setting. */
  readonly readOnly: boolean;
  readonly isBlock?: boolean;
  /** Set if file system calls on `path` may never return. The agent's process must then make none. */
  readonly remote?: {
    /** Throws if no container may start with the volume now. */
    check(): Promise<void>;
    /** Bind-mounts a subPath for the container's volumeMount of this index, and returns the mount point. */
    bindSubPath(subPath: string, container: string, index: number): Promise<string>;
  };
}

/** One volume of one pod. */
export interface VolumeRequest {
  readonly pod: Pod;
  readonly volume: Volume;
  /** The volume of the claim. Undefined for an inline volume. */
  readonly persistent: PersistentVolume | undefined;
  readonly readOnly: boolean;
}

/** Usage of a volume, with the field names of kubelet's summary. */
export interface VolumeStats {
  readonly capacityBytes?: number;
  readonly availableBytes?: number;
  readonly usedBytes?: number;
  readonly inodes?: number;
  readonly inodesFree?: number;
  readonly inodesUsed?: number;
}

/** One kind of storage: local folders, NFS or CSI. All methods are idempotent, and return within seconds. */
export interface VolumePlugin {
  supports(request: VolumeRequest): boolean;
  setUp(request: VolumeRequest): Promise<PreparedVolume>;
  /** Returns a pod's volume if it is still set up. Needs neither an apiserver nor a driver. */
  find?(uid: string, volume: string): Promise<PreparedVolume | undefined>;
  /** Unmounts a pod's volumes. Its containers must have exited. */
  tearDown?(uid: string): Promise<void>;
  stats(uid: string, volume: string): Promise<VolumeStats | undefined>;
}

type FileSystem = Readonly<Record<"bsize" | "blocks" | "bfree" | "bavail" | "files" | "ffree", number>>;

/** Converts a result of statfs(2). */
export function statsOf({ blocks, bsize, bavail, bfree, files, ffree }: FileSystem): VolumeStats {
  return {
    capacityBytes: blocks * bsize,
    availableBytes: bavail * bsize,
    usedBytes: (blocks - bfree) * bsize,
    inodes: files,
    inodesFree: ffree,
    inodesUsed: files - ffree,
  };
}
