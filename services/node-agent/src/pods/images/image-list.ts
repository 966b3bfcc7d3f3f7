import { PUSHEDIMAGES, type PushedImage } from "@trireme/api";
import type { Clock } from "@trireme/base";
import { type ApiClient, isPushedImage } from "@trireme/client";
import { isPulledImageName } from "@trireme/contracts";
import { type Informer, createInformer, listWatchOf } from "@trireme/controller";
import { StateFile } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";
import { readCached } from "../../cluster/live-config.ts";

export interface ImageListOptions {
  readonly client: ApiClient;
  /** Path of the file that caches the list, so that the agent can start while no apiserver is available. */
  readonly file: string;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The node's list of pushed images. The watch may lag, so it only adds images, and a read confirms each removal. */
export class ImageList {
  /** The manifest digests by full name. Each change replaces the map. */
  current: ReadonlyMap<string, string>;
  /** The images that this node need not hold, oldest first. Empty until the watch has synced. */
  spare: readonly string[] = [];
  private readonly options: ImageListOptions;
  private readonly cache: StateFile;
  private readonly objects: Informer<PushedImage>;
  /** The images that the watch has. Undefined until it has synced. */
  private watched: ReadonlyMap<string, string> | undefined;

  constructor(options: ImageListOptions) {
    const { client, clock, file, log } = options;
    this.options = options;
    this.cache = new StateFile(file);
    this.current = new Map(Object.entries(readCached(options) ?? {}));
    const listWatch = listWatchOf<PushedImage>(client, PUSHEDIMAGES);
    this.objects = createInformer({ name: PUSHEDIMAGES.resource, listWatch, clock, log });
  }

  get hasSynced(): boolean {
    return this.watched !== undefined;
  }

  /** Calls `onChange` after each change, once the watch has synced. */
  start(onChange: () => void): void {
    let isQueued = false;
    // A list reports each of its objects.
    const queue = (): void => {
      if (!isQueued) queueMicrotask(update);
      isQueued = true;
    };
    const update = (): void => {
      isQueued = false;
      if (!this.objects.hasSynced) return;
      this.watched = new Map(this.objects.list().map(({ spec }) => [spec.image, spec.digest]));
      this.spare = this.objects
        .list()
        .filter(({ spec }) => spec.spare || (spec.kept !== undefined && isPulledImageName(spec.image)))
        .toSorted((a, b) => createdAt(a) - createdAt(b))
        .map(({ spec }) => spec.image);
      this.set([...this.current, ...this.watched]);
      onChange();
    };
    this.objects.onChange(queue);
    this.objects.start();
    void this.objects.synced.then(queue);
  }

  stop(): void {
    this.objects.stop();
  }

  /** Returns whether the API confirms that an image is not listed, and then drops it. Throws the errors of the API. */
  async confirmRemoval(name: string): Promise<boolean> {
    const isWatched = (): boolean => this.watched?.has(name) !== false;
    if (isWatched() || (await isPushedImage(this.options.client, name)) || isWatched()) return false;
    if (this.current.has(name)) this.set([...this.current].filter(([other]) => other !== name));
    return true;
  }

  private set(entries: readonly (readonly [string, string])[]): void {
    const { file, log } = this.options;
    this.current = new Map(entries);
    this.cache
      .save(JSON.stringify(Object.fromEntries(entries)))
      .catch((err: unknown) => log.warn("failed to cache pushed images", { file, err }));
  }
}

const createdAt = ({ metadata }: PushedImage): number => Date.parse(metadata.creationTimestamp ?? "");
