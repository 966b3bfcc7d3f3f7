import type { Node, Pod } from "@trireme/api";
import { type Clock, TriremeError, errorFrom, hasCode, repeat } from "@trireme/base";
import type { Cri, Image } from "@trireme/cri";
import { registryOf } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";
import type { PodEvents } from "../../model/lifecycle/messages.ts";
import { needOf } from "../../model/room.ts";
import type { DiskOwner, Stock, StockItem } from "../../runtime/disk-owner.ts";
import { type CollectableImage, collectableImages } from "./collectable-images.ts";
import { type DiskRoom, type ImagePurpose, noRoomForImage } from "./disk-room.ts";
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
  readonly pushed: Pick<PushedImages, "hasSynced" | "ids" | "names" | "spare" | "wasListed">;
  readonly disk: Pick<DiskOwner, "makeRoom" | "readDisk">;
  /** The pods that are bound to this node. They must have been listed before `start`. */
  readonly pods: () => readonly Pod[];
  readonly node: () => Node | undefined;
  readonly events: PodEvents;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Offers the unused images to the owner of the disk, requests room for new ones, and runs the periodic check. */
export class ImageCollector implements DiskRoom {
  readonly stock: Stock = { kind: "Garbage", folder: () => this.folder(), list: () => this.list() };
  private readonly options: ImageCollectorOptions;
  private readonly stopping = new AbortController();
  private orphanedAt: ReadonlyMap<string, number> = new Map();
  private isStarted = false;

  constructor(options: ImageCollectorOptions) {
    this.options = options;
  }

  start(): void {
    const { clock, log } = this.options;
    this.isStarted = true;
    const collect = () =>
      this.collect().catch((error: unknown) => log.warn("image garbage collection failed", { err: errorFrom(error) }));
    repeat(clock, this.stopping.signal, () => INTERVAL_MS, collect);
  }

  stop(): void {
    this.stopping.abort();
  }

  async makeRoom(bytes: number, purpose: ImagePurpose = "image"): Promise<void> {
    if (bytes > 0 && !(await this.options.disk.makeRoom(await this.folder(), bytes, purpose)))
      throw await this.noRoom(bytes);
  }

  /** The size of an image is unknown before its pull, so none is refused. */
  async makeRoomForPull(): Promise<void> {
    await this.options.disk.makeRoom(await this.folder(), 0, "pod");
  }

  async checkRoom(bytes: number): Promise<void> {
    const disk = await this.options.disk.readDisk(await this.folder());
    if (disk.free < needOf("image", bytes, disk).least) throw await this.noRoom(bytes);
  }

  /** Removes garbage, and further images if the disk is almost full. */
  async collect(): Promise<void> {
    const { disk, events, node } = this.options;
    const folder = await this.folder();
    await disk.makeRoom(folder, 0, "check");
    const left = await disk.readDisk(folder);
    const missing = needOf("check", 0, left).wanted - left.free;
    const message = `Failed to garbage collect required amount of images: ${missing} bytes could not be freed. Images that are in use, were loaded manually or are not in a registry are kept.`;
    const object = node();
    if (missing > 0 && object !== undefined) events.warning(object, "FreeDiskSpaceFailed", message);
  }

  private async noRoom(bytes: number): Promise<TriremeError> {
    const { disk, node } = this.options;
    return noRoomForImage(node()?.metadata.name ?? "", bytes, await disk.readDisk(await this.folder()));
  }

  private async list(): Promise<StockItem[]> {
    const { clock, cri, pushed, records } = this.options;
    if (!this.isStarted) throw new TriremeError("ServiceUnavailable", "the node has not listed its pods yet");
    const listedAt = clock.now();
    const images = await cri.listImages();
    await records.prune(new Set(images.map(({ id }) => id)), listedAt);
    const { hasSynced } = pushed;
    const found = await this.findCollectable(images);
    const orphans = found.filter(({ isOrphan }) => isOrphan && hasSynced);
    this.orphanedAt = new Map(orphans.map(({ id }) => [id, this.orphanedAt.get(id) ?? listedAt]));
    const unreachable = new Set<string>();
    return found.map((image) => ({ ...image, remove: () => this.remove(image, unreachable) }));
  }

  private async remove(image: CollectableImage, unreachable: Set<string>): Promise<void> {
    const { cri, log, records } = this.options;
    const { id, kind, name = id } = image;
    // Counts as a use, so that the registry does not get the same request at each check.
    if (!(await this.isReturnable(image, unreachable))) return records.use(id);
    // A pod or a deploy may have requested the image since it was listed.
    const [fresh] = await this.findCollectable((await cri.listImages()).filter((one) => one.id === id));
    if (fresh?.kind !== kind && fresh?.kind !== "Garbage") return;
    // The runtime frees unshared layers synchronously, so the next measurement of the disk includes them.
    await cri.removeImage(id);
    log.info("removed unused image", { image: name, kind });
  }

  private async findCollectable(images: readonly Image[]): Promise<readonly CollectableImage[]> {
    const { clock, cri, pods, pushed, records } = this.options;
    const everListed = new Set<string>();
    for (const { id } of images) if (records.get(id) && (await pushed.wasListed(id))) everListed.add(id);
    const ids = await pushed.ids();
    const containers = await cri.listContainers();
    return collectableImages({
      images,
      containers,
      pods: pods(),
      pushed: pushed.names(),
      spare: pushed.spare(),
      idOf: (name) => ids.get(name),
      wasListed: (id) => everListed.has(id),
      recordOf: (id) => records.get(id),
      orphanedAt: this.orphanedAt,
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

  private async folder(): Promise<string> {
    const path = (await this.options.cri.imageFsInfo())[0]?.fsId?.mountpoint;
    if (path === undefined) throw new TriremeError("ServiceUnavailable", "the runtime has not reported its disk");
    return path;
  }
}
