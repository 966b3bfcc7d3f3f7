import { statfs } from "node:fs/promises";
import type { Node, Pod } from "@trireme/api";
import { type Clock, errorFrom, hasCode, repeat } from "@trireme/base";
import type { Cri, Image } from "@trireme/cri";
import { type ClusterSettings, evictionThresholds, registryOf } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import type { PodEvents } from "../../model/lifecycle/messages.ts";
import { type CollectableImage, bytesToFree, collectableImages } from "./collectable-images.ts";
import { type DiskRoom, type DiskSpace, type Purpose, type RoomRequest, requireRoom } from "./disk-room.ts";
import { spaceFor } from "./manifest.ts";
import { REJECTED } from "./pull-advice.ts";
import type { PullRecords } from "./pull-records.ts";
import type { PushedImages } from "./pushed-images.ts";

/** Interval between checks, as in kubelet. */
const INTERVAL_MS = 300_000;
/** A tenant can choose the registry, and the pushes and copies of all projects wait for its response. */
const REGISTRY_TIMEOUT_MS = 10_000;

export interface ImageCollectorOptions {
  readonly cri: Pick<Cri, "imageFsInfo" | "listContainers" | "listImages" | "pullImage" | "removeImage">;
  readonly records: PullRecords;
  readonly pushed: Pick<PushedImages, "names" | "spare">;
  readonly settings: { readonly current: Pick<ClusterSettings, "nodes.eviction-hard"> };
  /** The pods that are bound to this node. */
  readonly pods: () => readonly Pod[];
  readonly node: () => Node | undefined;
  readonly readDisk?: (path: string) => Promise<DiskSpace>;
  readonly events: PodEvents;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Removes unused images while the disk is almost full, least recently used first. */
export class ImageCollector implements DiskRoom {
  private readonly options: ImageCollectorOptions;
  private readonly stopping = new AbortController();

  constructor(options: ImageCollectorOptions) {
    this.options = options;
  }

  start(): void {
    const { clock, log } = this.options;
    const collect = () =>
      this.collect().catch((error: unknown) => log.warn("image garbage collection failed", { err: errorFrom(error) }));
    repeat(clock, this.stopping.signal, () => INTERVAL_MS, collect);
  }

  stop(): void {
    this.stopping.abort();
  }

  async makeRoom(bytes: number, purpose?: Purpose): Promise<void> {
    if (bytes === 0) return;
    // An image that cannot fit in any case must not cost the others their place.
    const collectable = await this.findCollectable(await this.options.cri.listImages());
    const gain = spaceFor(collectable.map((image) => ({ size: Number(image.bytes) })));
    requireRoom({ ...(await this.roomFor(bytes, purpose)), gain });
    await this.collect(bytes);
    await this.checkRoom(bytes, purpose);
  }

  async checkRoom(bytes: number, purpose?: Purpose): Promise<void> {
    requireRoom(await this.roomFor(bytes, purpose));
  }

  private async roomFor(bytes: number, purpose: Purpose = "stock"): Promise<RoomRequest> {
    const { node, settings } = this.options;
    const disk = await this.readDisk();
    const thresholds = evictionThresholds(settings.current["nodes.eviction-hard"]);
    return { node: node()?.metadata.name ?? "", disk, thresholds, bytes, purpose };
  }

  /** Removes images until enough space is free, and stays free after `incoming` bytes are written. */
  async collect(incoming = 0): Promise<void> {
    const { clock, cri, events, log, node, records } = this.options;
    const listedAt = clock.now();
    const images = await cri.listImages();
    await records.prune(new Set(images.map(({ id }) => id)), listedAt);
    const lacking = async (threshold: "high" | "low"): Promise<number> => {
      const { free, total } = await this.readDisk();
      return bytesToFree({ total, free: free - incoming }, threshold);
    };
    if ((await lacking("high")) === 0) return;
    const unreachable = new Set<string>();
    for (const image of await this.findCollectable(images)) {
      if (!(await this.isReturnable(image, unreachable))) continue;
      await cri.removeImage(image.id);
      log.info("removed unused image", { image: image.name ?? image.id, bytes: image.bytes });
      // The runtime frees unshared layers synchronously, so disk usage is already up to date.
      if ((await lacking("low")) === 0) return;
    }
    // The caller reports an image that does not fit.
    if (incoming > 0) return;
    const missing = await lacking("low");
    const message = `Failed to garbage collect required amount of images: ${missing} bytes could not be freed. Images that are in use, were loaded manually or are not in a registry are kept.`;
    const object = node();
    if (object !== undefined) events.warning(object, "FreeDiskSpaceFailed", message);
  }

  private async findCollectable(images: readonly Image[]): Promise<readonly CollectableImage[]> {
    const { clock, cri, pods, pushed, records } = this.options;
    return collectableImages({
      images,
      containers: await cri.listContainers(),
      pods: pods(),
      pushed: pushed.names(),
      spare: pushed.spare(),
      recordOf: (id) => records.get(id),
      now: clock.now(),
    });
  }

  /**
   * Whether the image could be pulled again after removal. The test pull fetches only the manifest, since the layers
   * are still present.
   */
  private async isReturnable({ name }: CollectableImage, unreachable: Set<string>): Promise<boolean> {
    // No pod can request an image without a name.
    if (name === undefined) return true;
    const registry = registryOf(name);
    if (unreachable.has(registry)) return false;
    const timeout = new AbortController();
    const cancel = this.options.clock.after(REGISTRY_TIMEOUT_MS, () => timeout.abort());
    try {
      await this.options.cri.pullImage(name, undefined, timeout.signal);
      return true;
    } catch (error) {
      const { message } = errorFrom(error);
      // An auth error shows that the registry is reachable. The original pull used a pod's credentials, which the agent
      // may no longer have.
      if (REJECTED.test(message)) return true;
      if (!hasCode(error, "NotFound")) unreachable.add(registry);
      return false;
    } finally {
      cancel();
    }
  }

  private async readDisk(): Promise<DiskSpace> {
    const { cri, readDisk = diskSpace } = this.options;
    const path = (await cri.imageFsInfo())[0]?.fsId?.mountpoint;
    return path === undefined ? { total: 0, free: 0 } : readDisk(path);
  }
}

async function diskSpace(path: string): Promise<DiskSpace> {
  const { bavail, blocks, bsize } = await statfs(path);
  return { total: blocks * bsize, free: bavail * bsize };
}
