import { IMAGES_PATH, type Node } from "@trireme/api";
import type { Clock } from "@trireme/base";
import { ContentStore, type Cri } from "@trireme/cri";
import type { Logger, PathHandler, ServingTls } from "@trireme/telemetry";
import type { ConfigWatcher } from "../volumes/config-watch.ts";
import { BlobUploads } from "./blob-uploads.ts";
import { ImageHandler } from "./image-handler.ts";
import { Peers } from "./peers.ts";
import { PushedImages } from "./pushed-images.ts";

export interface ImageSharingOptions {
  readonly node: string;
  readonly criSocket: string;
  readonly cri: Pick<Cri, "imageStatus" | "listContainers">;
  readonly nodes: { get(namespace: string, name: string): Node | undefined; list(): readonly Node[] };
  readonly tls: ServingTls;
  readonly watcher: ConfigWatcher;
  /** Path of the file that caches the list of pushed images. */
  readonly file: string;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Receives the images that administrators push, and shares them with other nodes. */
export class ImageSharing {
  readonly images: PushedImages;
  readonly handler: PathHandler;
  private readonly store: ContentStore;
  private readonly uploads: BlobUploads;

  constructor(options: ImageSharingOptions) {
    const { clock, criSocket, nodes } = options;
    const store = new ContentStore(criSocket);
    this.store = store;
    this.uploads = new BlobUploads(store, clock);
    this.images = new PushedImages({ ...options, store, peers: new Peers(options) });
    const handler = new ImageHandler({ store, uploads: this.uploads, images: this.images, nodes });
    this.handler = { prefix: IMAGES_PATH, handle: handler.handle.bind(handler) };
  }

  start(): void {
    this.images.start();
  }

  stop(): void {
    this.images.stop();
    this.uploads.stop();
    this.store.close();
  }
}
