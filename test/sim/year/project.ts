import {
  HOSTNAME_LABEL,
  type PersistentVolume,
  type Project as ProjectObject,
  type ProjectBackup,
  type ProjectClone,
  formatTime,
} from "@trireme/api";
import type { Prng } from "@trireme/base";
import { LOCAL_PATH_PROVISIONER } from "@trireme/contracts";
import { MAX_REVISIONS } from "@trireme/release";
import { MIB } from "./units.ts";

export const CLAIM = "data";

/** A snapshot in the bucket. */
export interface Snapshot {
  readonly id: string;
  readonly at: number;
  readonly arrivedAt: number;
  readonly bytes: number;
  readonly tags: readonly string[];
}

/** A compose project with one volume, and the objects that the cluster has of it. */
export class Project {
  readonly name: string;
  /** The machine with its volume and its pods. */
  readonly home: string;
  readonly object: ProjectObject;
  /** The size of the volume, and the memory of the pods. Both grow each day. */
  bytes: number;
  memoryBytes: number;
  /** The images of the kept revisions, oldest first. */
  revisions: string[] = [];
  /** An image that CI has pushed, and not yet deployed. */
  awaitedImage: string | undefined;
  /** Newest first. */
  snapshots: Snapshot[] = [];
  backups: ProjectBackup[] = [];
  clones: ProjectClone[] = [];
  /** Since when the bucket has lacked a file that all snapshots need. New backups still succeed. */
  damagedAt: number | undefined;
  /** The disk space of each new image. */
  readonly imageBytes: number;
  private readonly dailyBytes: number;
  private readonly dailyMemory: number;

  constructor(name: string, home: string, prng: Prng, now: number) {
    this.name = name;
    this.home = home;
    this.object = { metadata: { name, namespace: name, creationTimestamp: formatTime(now) }, spec: {} };
    this.bytes = prng.int(200, 2000) * MIB;
    this.dailyBytes = prng.int(0, 6) * MIB;
    this.memoryBytes = prng.int(60, 160) * MIB;
    this.dailyMemory = (prng.int(0, 3) * MIB) / 10;
    this.imageBytes = prng.int(100, 600) * MIB;
  }

  /** Those of the running revision, of the one before it, and of the next. */
  get heldImages(): string[] {
    return [...this.revisions.slice(-2), ...(this.awaitedImage === undefined ? [] : [this.awaitedImage])];
  }

  get spareImages(): string[] {
    return this.revisions.slice(0, -2);
  }

  get volume(): PersistentVolume {
    const { home, name, object, snapshots } = this;
    const annotations = { "pv.kubernetes.io/provisioned-by": LOCAL_PATH_PROVISIONER };
    const creationTimestamp = object.metadata.creationTimestamp!;
    return {
      metadata: { name, annotations, creationTimestamp, labels: { [HOSTNAME_LABEL]: home } },
      spec: { claimRef: { namespace: name, name: CLAIM } },
      status: { phase: "Bound", ...(snapshots.length > 0 && { data: { copies: { snapshots } } }) },
    };
  }

  grow(): void {
    this.bytes += this.dailyBytes;
    this.memoryBytes += this.dailyMemory;
  }

  /** Makes the awaited image that of the running revision. */
  deploy(): void {
    this.revisions = [...this.revisions, this.awaitedImage!].slice(-MAX_REVISIONS);
    this.awaitedImage = undefined;
  }
}
