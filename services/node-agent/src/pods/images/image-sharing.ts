import type { Node } from "@trireme/api";
import { ContentStore, type Cri } from "@trireme/cri";
import { IMAGES_PATH, type NodeInspection, PROJECT_IMAGES_PATH } from "@trireme/contracts";
import { blobFolderOf } from "@trireme/machine";
import { runProgram, syncDirectory } from "@trireme/system";
import type { ServingTls } from "@trireme/pki";
import type { PathHandler } from "@trireme/telemetry";
import { BlobUploads } from "./blob-uploads.ts";
import type { DiskRoom } from "./disk-room.ts";
import { ImageHandler } from "./image-handler.ts";
import { ImageInspector, type ImageInspectorOptions } from "./image-inspector.ts";
import { ImageList, type ImageListOptions } from "./image-list.ts";
import type { ImagePuller } from "./image-puller.ts";
import { Peers } from "./peers.ts";
import { ProjectUploads } from "./project-uploads.ts";
import { PushedImages, type PushedImagesOptions } from "./pushed-images.ts";

const UNPACK_MS = 600_000;

export interface ImageSharingOptions extends ImageListOptions {
  readonly node: string;
  /** The node's data directory. */
  readonly dir: string;
  readonly criSocket: string;
  readonly cri: Pick<Cri, "imageStatus" | "listContainers" | "listDownloads">;
  readonly quarantine: PushedImagesOptions["quarantine"];
  readonly room: DiskRoom;
  readonly resolve: ImagePuller["resolve"];
  readonly nodes: { get(namespace: string, name: string): Node | undefined; list(): readonly Node[] };
  readonly projectOf: (namespace: string) => string;
  readonly tls: ServingTls;
}

/** Receives pushed images, shares them with other nodes, and inspects images. */
export class ImageSharing {
  readonly images: PushedImages;
  readonly handlers: readonly PathHandler[];
  private readonly inspector: ImageInspector;
  private readonly projects: ProjectUploads;
  private readonly store: ContentStore;
  private readonly uploads: BlobUploads;

  constructor(options: ImageSharingOptions) {
    const { clock, criSocket, nodes, room } = options;
    const store = new ContentStore(criSocket);
    this.store = store;
    this.uploads = new BlobUploads(store, clock);
    const syncBlobs = (): Promise<void> => syncDirectory(blobFolderOf(options));
    const list = new ImageList(options);
    const peers = new Peers(options);
    this.images = new PushedImages({ ...options, store, syncBlobs, list, peers });
    const { images, uploads } = this;
    this.projects = new ProjectUploads({ ...options, store, images });
    const inspector = new ImageInspector({ ...options, store, images, unpack: unpacker(options) });
    this.inspector = inspector;
    const handler = new ImageHandler({ store, uploads, projects: this.projects, inspector, images, nodes, room });
    this.handlers = [
      { prefix: IMAGES_PATH, handle: handler.handle.bind(handler) },
      { prefix: PROJECT_IMAGES_PATH, handle: handler.handleProject.bind(handler) },
    ];
  }

  /** Gets and unpacks an image as for a pod without pull secrets, which this node may not read yet. */
  unpack(namespace: string, image: string): Promise<NodeInspection> {
    return this.inspector.inspect(namespace, { image, policy: "IfNotPresent", secrets: [], unpack: true });
  }

  start(): void {
    this.images.start();
  }

  stop(): void {
    this.images.stop();
    this.uploads.stop();
    this.projects.stop();
    this.store.close();
  }
}

/** CRI has no call for this. A failure only costs time, since the first container then unpacks the layers. */
function unpacker({ criSocket, log, quarantine }: ImageSharingOptions): ImageInspectorOptions["unpack"] {
  return async (namespace, id, manifest) => {
    const command = ["ctr", "-a", criSocket, "-n", "k8s.io", "snapshots", "unpack", manifest];
    await quarantine
      .run(namespace, id, () => runProgram(command, { timeout: UNPACK_MS }))
      .catch((err: unknown) => log.warn("failed to unpack image", { namespace, image: id, err }));
  };
}
