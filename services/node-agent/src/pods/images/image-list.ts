import { PUSHEDIMAGES, type PushedImage, type PushedImageSpec } from "@trireme/api";
import type { Clock } from "@trireme/base";
import { type ApiClient, OLD_IMAGE_LIST, isPushedImage, oldImagesIn } from "@trireme/client";
import { type Informer, createInformer, listWatchOf } from "@trireme/controller";
import { StateFile } from "@trireme/system";
import type { Logger } from "@trireme/telemetry";
import type { ConfigWatcher, WatchedConfig } from "../../cluster/config-watch.ts";
import { readCached } from "../../cluster/live-config.ts";

export interface ImageListOptions {
  readonly client: ApiClient;
  readonly watcher: ConfigWatcher;
  /** Path of the file that caches the list, so that the agent can start while no apiserver is available. */
  readonly file: string;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * The node's list of pushed images. The watches of the objects and of the ConfigMap of 0.3.0 lag independently, so both
 * may lack an image that moves between them. They therefore only add images, and a read confirms each removal.
 */
export class ImageList {
  /** The manifest digests by full name. Each change replaces the map. */
  current: ReadonlyMap<string, string>;
  private readonly options: ImageListOptions;
  private readonly cache: StateFile;
  private readonly objects: Informer<PushedImage>;
  private oldList: WatchedConfig | undefined;
  /** The images that the watches have. Undefined until the ConfigMap, which takes precedence, has been read. */
  private watched: ReadonlyMap<string, string> | undefined;

  constructor(options: ImageListOptions) {
    const { client, clock, file, log } = options;
    this.options = options;
    this.cache = new StateFile(file);
    this.current = byName(oldImagesIn(readCached(options)));
    const listWatch = listWatchOf<PushedImage>(client, PUSHEDIMAGES);
    this.objects = createInformer({ name: PUSHEDIMAGES.resource, listWatch, clock, log });
  }

  /** Calls `onChange` after each change, once both watches have synced. */
  start(onChange: () => void): void {
    let isQueued = false;
    // A list reports each of its objects.
    const queue = (): void => {
      if (!isQueued) queueMicrotask(update);
      isQueued = true;
    };
    const update = (): void => {
      isQueued = false;
      if (!this.oldList?.hasSynced) return;
      const data = [...(this.oldList.data ?? [])].map(([key, value]) => [key, Buffer.from(value).toString()]);
      this.watched = byName([...this.objects.list().map(({ spec }) => spec), ...oldImagesIn(Object.fromEntries(data))]);
      this.set([...this.current, ...this.watched]);
      if (this.objects.hasSynced) onChange();
    };
    this.oldList = this.options.watcher.watch(
      { kind: "ConfigMap", ...OLD_IMAGE_LIST },
      OLD_IMAGE_LIST.namespace,
      queue,
    );
    this.objects.onChange(queue);
    this.objects.start();
    void this.objects.synced.then(queue);
  }

  stop(): void {
    this.oldList?.stop();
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
    const data = Object.fromEntries(entries.map(([name, digest]) => [name, `${name}@${digest}`]));
    this.cache
      .save(JSON.stringify(data))
      .catch((err: unknown) => log.warn("failed to cache pushed images", { file, err }));
  }
}

function byName(images: readonly PushedImageSpec[]): ReadonlyMap<string, string> {
  return new Map(images.map(({ image, digest }) => [image, digest]));
}
