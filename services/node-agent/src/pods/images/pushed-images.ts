import { type Clock, TriremeError, errorFrom, hasCode, pollUntil } from "@trireme/base";
import type { ContentStore, Cri } from "@trireme/cri";
import { isPulledImageName, projectOfImage, referenceOf } from "@trireme/contracts";
import { Shares } from "@trireme/overload";
import type { Logger } from "@trireme/telemetry";
import { volumeImagesOf } from "../../model/containers.ts";
import type { ImageQuarantine } from "../../runtime/image-quarantine.ts";
import type { DiskRoom, ImagePurpose } from "./disk-room.ts";
import type { ImageList } from "./image-list.ts";
import {
  type Blob,
  MAX_INDEXES,
  MAX_JSON_BYTES,
  MAX_PROJECT_GIB,
  type Manifest,
  blobSizes,
  imageIdOf,
  platformEntry,
  readManifest,
  referenceLabels,
  spaceFor,
  totalSize,
} from "./manifest.ts";
import type { Peers } from "./peers.ts";
import { verifyImage } from "./verify-image.ts";

/**
 * containerd label that marks listed images and their blobs. Other nodes may copy only labeled blobs, so the pulls of
 * pods outside a project stay on their nodes.
 */
const PUSHED = "trireme.io/pushed";
export const SHARED = { [PUSHED]: "true" };

/** Interval between sweeps for images that are no longer listed. */
const CLEANUP_MS = 60_000;

/** Interval between checks for listed images that this node lacks, and after a failed copy. */
const REPLICATE_MS = 10_000;
const REPLICATE_RETRY_MS = 60_000;

/** Whether a blob with these labels belongs to a pushed image. */
export function isShared(labels: Readonly<Record<string, string>>): boolean {
  return PUSHED in labels;
}

/** Timeout for a new image to appear in the runtime or in the list. Usually takes a few milliseconds. */
const SETTLE_MS = 10_000;
const POLL_MS = 20;

/** Maximum number of nodes in an error message. */
const LISTED_NODES = 3;

export interface PushedImagesOptions {
  readonly cri: Pick<Cri, "imageStatus" | "listContainers">;
  readonly store: ContentStore;
  readonly quarantine: Pick<ImageQuarantine, "run">;
  readonly peers: Pick<Peers, "list" | "names" | "read">;
  /** Makes the names of all blobs durable. */
  readonly syncBlobs: () => Promise<void>;
  readonly room: Pick<DiskRoom, "makeRoom">;
  /** Returns the project in whose limit a namespace counts. */
  readonly projectOf: (namespace: string) => string;
  readonly list: Pick<ImageList, "confirmRemoval" | "current" | "hasSynced" | "spare" | "start" | "stop">;
  readonly clock: Clock;
  readonly log: Logger;
}

/** An image on this node. */
export interface ProvidedImage {
  readonly id: string;
  /** Whether this call had to copy the image from other nodes. */
  readonly copied: boolean;
}

/** An image whose blobs are on this node, under a lease. `digest` and `size` are those of its manifest. */
interface FetchedImage {
  readonly digest: string;
  readonly size: number;
  readonly manifest: Manifest;
  readonly indexes: readonly string[];
}

/** Holds the listed images, which were pushed, or pulled for a project. Missing images are copied from other nodes. */
export class PushedImages {
  private readonly options: PushedImagesOptions;
  private readonly list: PushedImagesOptions["list"];
  /** In-flight copies, keyed by image name and digest. */
  private readonly copies = new Map<string, Promise<string>>();
  /** A project copies one image at a time, so that its limit counts the earlier ones. */
  private readonly projects = new Shares({ total: Infinity, perGroup: 1 });
  /** Serializes writes, because images share layers and leases, and containerd allows only one writer per blob. */
  private readonly turns = new Shares({ total: 1 });
  /** The IDs of the listed images that this node has had, by digest. */
  private idsByDigest: ReadonlyMap<string, string> = new Map();
  private cancel: (() => void) | undefined;
  private cancelReplication: (() => void) | undefined;
  /** The last list of which this node had all images. */
  private replicated: ReadonlyMap<string, string> | undefined;
  private lastFailure: string | undefined;
  private cleanup = Promise.resolve();
  private isCleanupQueued = false;
  private stopped = false;

  constructor(options: PushedImagesOptions) {
    this.options = options;
    this.list = options.list;
  }

  start(): void {
    this.list.start(() => this.requestCleanup());
    this.replicateAfter(REPLICATE_MS);
  }

  stop(): void {
    this.stopped = true;
    this.cancel?.();
    this.cancelReplication?.();
    this.list.stop();
  }

  /** Names the first image that the last round of copies left missing, and the cause. */
  get problem(): string | undefined {
    return this.lastFailure;
  }

  /** Whether the image is in the list. */
  includes(image: string): boolean {
    return this.list.current.has(referenceOf(image));
  }

  /** Returns the full names of all pushed images. */
  names(): Iterable<string> {
    return this.list.current.keys();
  }

  /** Returns the full names of the images that only older revisions use, oldest first. */
  spare(): readonly string[] {
    return this.list.spare;
  }

  /** Whether the list has come from the API. Before that it may lack images. */
  get hasSynced(): boolean {
    return this.list.hasSynced;
  }

  /** Returns the IDs of the listed images whose manifests this node has, by full name. */
  async ids(): Promise<ReadonlyMap<string, string>> {
    const byName = new Map<string, string>();
    const byDigest = new Map<string, string>();
    for (const [name, digest] of this.list.current) {
      const indexes = isPulledImageName(name) ? MAX_INDEXES : 0;
      const id = this.idsByDigest.get(digest) ?? (await imageIdOf(this.options.store, digest, indexes));
      if (id === undefined) continue;
      byName.set(name, id);
      byDigest.set(digest, id);
    }
    this.idsByDigest = byDigest;
    return byName;
  }

  /** Whether the image with this ID has ever been listed. The ID is the digest of a blob, which keeps its label. */
  async wasListed(id: string): Promise<boolean> {
    return isShared((await this.options.store.info(id))?.labels ?? {});
  }

  /** Returns the full name and the manifest digest of each pushed image. */
  entries(): Iterable<[string, string]> {
    return this.list.current.entries();
  }

  /** Waits until the image is listed as pushed with this manifest digest, then ensures it is on this node. */
  async expect(image: string, digest: string): Promise<ProvidedImage> {
    const name = referenceOf(image);
    await this.until(`${name}@${digest} is in the list of pushed images`, () => this.list.current.get(name) === digest);
    return this.provide(image);
  }

  /**
   * Ensures a pushed image is on this node, copying it from peers if it is missing or outdated. Throws NotFound if every
   * other node lacks it, ServiceUnavailable if one may have it, and Forbidden if it does not fit.
   */
  async provide(image: string, purpose: ImagePurpose = "image"): Promise<ProvidedImage> {
    const { cri, projectOf, quarantine, store } = this.options;
    const name = referenceOf(image);
    const digest = this.list.current.get(name);
    if (digest === undefined) throw new TriremeError("NotFound", `image "${image}" was not pushed`);
    const target = (await store.manifestOf(name))?.digest;
    // The name of a pulled image contains its digest, which may be that of an index.
    if (target === digest || (target !== undefined && isPulledImageName(name))) {
      const found = await cri.imageStatus(name);
      if (found !== undefined) return { id: found.id, copied: false };
    }
    const key = `${name}@${digest}`;
    const project = projectOf(projectOfImage(name) ?? "");
    const copy = () => quarantine.run(project, key, () => this.copy(project, name, digest, purpose));
    const running = this.copies.get(key) ?? this.projects.run(project, copy).finally(() => this.copies.delete(key));
    this.copies.set(key, running);
    return { id: await running, copied: true };
  }

  /**
   * Copies the listed images that this node missed, because it was down or joined later. Otherwise an image could
   * remain on one node only. Returns whether the node has them all.
   */
  private async replicate(): Promise<boolean> {
    const listed = this.list.current;
    if (listed === this.replicated) return true;
    const failures: string[] = [];
    for (const image of listed.keys()) {
      if (this.stopped) return false;
      if (this.list.spare.includes(image)) continue;
      try {
        await this.provide(image);
      } catch (thrown) {
        const err = errorFrom(thrown);
        failures.push(`${image}: ${err.message}`);
        this.options.log.warn("failed to copy pushed image", { image, err });
      }
    }
    [this.lastFailure] = failures;
    if (failures.length === 0) this.replicated = listed;
    return failures.length === 0;
  }

  private replicateAfter(delayMs: number): void {
    if (this.stopped) return;
    this.cancelReplication = this.options.clock.after(delayMs, () => {
      void this.replicate().then((isComplete) => this.replicateAfter(isComplete ? REPLICATE_MS : REPLICATE_RETRY_MS));
    });
  }

  /** One cleanup runs at a time, and one waits. */
  private requestCleanup(): void {
    if (!this.isCleanupQueued) this.cleanup = this.cleanup.then(() => this.removeUnlisted());
    this.isCleanupQueued = true;
  }

  /**
   * Removes the names that are no longer in the list, once no container uses them. The image collector then deletes the
   * blobs. A spare pulled image also loses its name, and so leaves the limit of its project, but keeps its blobs.
   */
  private async removeUnlisted(): Promise<void> {
    const { clock, cri, log, store } = this.options;
    this.isCleanupQueued = false;
    try {
      for (const name of this.list.current.keys()) await this.list.confirmRemoval(name);
      for (const name of await store.namesWith(PUSHED)) {
        const isReleased = isPulledImageName(name) && this.list.spare.includes(name);
        if (this.list.current.has(name) && !isReleased) continue;
        const image = await cri.imageStatus(name);
        const containers = await cri.listContainers();
        if (containers.some((one) => image && [one.imageRef, ...volumeImagesOf(one)].includes(image.id))) continue;
        // The list lacks an image if its cache was lost.
        if (!isReleased && !(await this.list.confirmRemoval(name))) continue;
        await store.untag(name);
        log.info("removed pushed image", { image: name });
      }
    } catch (thrown) {
      log.warn("failed to remove pushed images", { err: errorFrom(thrown) });
    }
    this.cancel?.();
    if (!this.stopped) this.cancel = clock.after(CLEANUP_MS, () => this.requestCleanup());
  }

  /** Copies an image from peers and returns its ID. */
  private async copy(project: string, name: string, root: string, purpose: ImagePurpose): Promise<string> {
    const image = await this.turns.run(project, () => this.fetchImage(name, root, purpose));
    // A push is verified by the node that receives it. A pull may have used layers that another image had unpacked.
    // Small layers can inflate for hours, so this takes no turn.
    if (isPulledImageName(name)) await verifyImage(this.options.store, image.digest, image.manifest);
    return this.turns.run(project, () => this.install(name, root, image));
  }

  /** Each blob has the digest of the next, starting with the listed one. */
  private async fetchImage(name: string, root: string, purpose: ImagePurpose): Promise<FetchedImage> {
    const { room, store } = this.options;
    await store.createLease(root);
    const { digest, indexes } = await this.fetchManifest(name, root);
    const { manifest, size } = await readManifest(store, digest);
    const blobs = [manifest.config, ...manifest.layers];
    if (isPulledImageName(name)) await this.checkLimit(name, blobs);
    const missing: Blob[] = [];
    for (const blob of blobs) if ((await store.info(blob.digest)) === undefined) missing.push(blob);
    await room.makeRoom(spaceFor(missing), purpose);
    for (const blob of blobs) await this.fetch(blob.digest, blob.size, root);
    return { digest, size, manifest, indexes };
  }

  private async install(
    name: string,
    root: string,
    { digest, indexes, manifest, size }: FetchedImage,
  ): Promise<string> {
    const { cri, log, store } = this.options;
    await this.options.syncBlobs();
    for (const blob of [manifest.config, ...manifest.layers]) await store.label(blob.digest, SHARED);
    for (const index of indexes) await store.label(index, SHARED);
    await store.label(digest, { ...SHARED, ...referenceLabels(manifest, indexes) });
    await store.tag(name, { mediaType: manifest.mediaType, digest, size: BigInt(size) }, SHARED);
    const id = manifest.config.digest;
    await this.until(`the runtime lists ${name}`, async () => (await cri.imageStatus(name))?.id === id);
    await store.deleteLease(root);
    log.info("installed pushed image", { image: name, digest });
    return id;
  }

  /** Copies the manifest for this node, and the indexes that lead to it. A pushed image has none. */
  private async fetchManifest(name: string, root: string): Promise<{ digest: string; indexes: string[] }> {
    const indexes: string[] = [];
    for (let digest = root; indexes.length <= MAX_INDEXES;) {
      await this.fetch(digest, MAX_JSON_BYTES, root);
      const entry = isPulledImageName(name) ? await platformEntry(this.options.store, digest) : undefined;
      if (entry === undefined) return { digest, indexes };
      indexes.push(digest);
      digest = entry;
    }
    throw new TriremeError("Invalid", `the image has more than ${MAX_INDEXES} nested indexes`);
  }

  /** Throws Forbidden if the pulled images of a project would exceed its limit with the blobs of the image `name`. */
  private async checkLimit(name: string, blobs: readonly Blob[]): Promise<void> {
    const { projectOf, store } = this.options;
    const ownerOf = (image: string): string => projectOf(projectOfImage(image)!);
    const own = (await store.listImages()).filter(
      (one) => isPulledImageName(one.name) && ownerOf(one.name) === ownerOf(name),
    );
    const stored = await blobSizes(
      store,
      own.map(({ digest }) => digest),
    );
    const added = totalSize(blobs.filter(({ digest }) => !stored.has(digest)));
    if ([...stored.values()].reduce((sum, size) => sum + size, added) <= MAX_PROJECT_GIB * 2 ** 30) return;
    const reason = `a node holds at most ${MAX_PROJECT_GIB} GiB of pulled images for "${ownerOf(name)}" and its clones`;
    throw new TriremeError("Forbidden", `exceeded quota: ${reason}`);
  }

  /** Copies a blob from another node, unless this node has it. */
  private async fetch(digest: string, maxBytes: number, lease: string): Promise<void> {
    const { peers, store } = this.options;
    /** The nodes that may have the blob, and why they have not sent it. */
    const failures = new Map(peers.names().map((name) => [name, "not ready, or not tried"]));
    const remaining = [...peers.list()];
    for (;;) {
      // Each peer needs a new writer: a digest mismatch closes the writer and discards its data.
      const writer = await store.openWriter(digest, lease);
      if (writer === undefined) return;
      const peer = remaining.shift();
      try {
        if (peer === undefined) break;
        for await (const chunk of peers.read(peer, digest, writer.offset)) {
          if (writer.offset >= maxBytes) break;
          await writer.write(chunk.subarray(0, maxBytes - writer.offset));
        }
        await writer.commit();
        return;
      } catch (thrown) {
        if (hasCode(thrown, "NotFound")) failures.delete(peer!.metadata.name);
        else failures.set(peer!.metadata.name, errorFrom(thrown).message);
      } finally {
        await writer.close();
      }
    }
    if (failures.size === 0) throw new TriremeError("NotFound", `no other node has ${digest} of the image`);
    const nodes = [...failures].slice(0, LISTED_NODES).map(([name, reason]) => `${name}: ${reason}`);
    const message = `${digest} of the image is unavailable (${nodes.join("; ")})`;
    throw new TriremeError("ServiceUnavailable", message);
  }

  private async until(condition: string, isMet: () => boolean | Promise<boolean>): Promise<void> {
    await pollUntil(isMet, {
      intervalMs: POLL_MS,
      timeoutMs: SETTLE_MS,
      message: `timed out waiting until ${condition}`,
    });
  }
}
