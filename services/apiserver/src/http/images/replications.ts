import type { Node } from "@trireme/api";
import { type Clock, within } from "@trireme/base";
import { IMAGES_PATH } from "@trireme/contracts";
import { Shares } from "@trireme/overload";
import type { Logger } from "@trireme/telemetry";
import type { PostToAgent } from "./agent-requests.ts";

/** Number of nodes that copy an image concurrently. Each node that finishes becomes a source for the rest. */
const PARALLEL_COPIES = 4;
const COPY_MS = 900_000;
/** How long a request waits for the copies. They then continue in the background. */
const REQUEST_WAIT_MS = 15_000;
/** Maximum number of images of one namespace that are being copied. Nodes copy further ones when a pod needs them. */
const MAX_REPLICATIONS = 16;

interface ReplicationsParts {
  readonly post: PostToAgent;
  readonly clock: Clock;
  readonly log: Logger;
}

interface ListedImage {
  readonly name: string;
  readonly digest: string;
}

interface Replication {
  /** The nodes that have copied the image. */
  readonly complete: ReadonlySet<Node>;
  readonly done: Promise<unknown>;
}

/** Returns the path of the request that makes an agent install a listed image. */
export function installPath({ name, digest }: ListedImage): string {
  return `${IMAGES_PATH}images?${new URLSearchParams({ name, digest }).toString()}`;
}

/** Makes nodes copy listed images from each other. */
export class Replications {
  private readonly parts: ReplicationsParts;
  private readonly shares = new Shares({ total: Infinity, perGroup: MAX_REPLICATIONS });
  private readonly running = new Map<string, Replication>();

  constructor(parts: ReplicationsParts) {
    this.parts = parts;
  }

  /**
   * Starts the copies in the order of `nodes`, unless they are running, and waits for as long as a request may. Returns
   * the number of complete copies.
   */
  async replicate(namespace: string, image: ListedImage, nodes: readonly Node[]): Promise<number> {
    const replication = this.running.get(installPath(image)) ?? this.start(namespace, image, nodes);
    if (replication === undefined) return 0;
    await within(this.parts.clock, REQUEST_WAIT_MS, replication.done);
    return replication.complete.size;
  }

  private start(namespace: string, image: ListedImage, nodes: readonly Node[]): Replication | undefined {
    const { log, post } = this.parts;
    const release = this.shares.tryAcquire(namespace);
    if (release === undefined) return undefined;
    const path = installPath(image);
    const queue = [...nodes];
    const complete = new Set<Node>();
    const copy = async (): Promise<void> => {
      for (let node = queue.shift(); node !== undefined; node = queue.shift()) {
        try {
          await post(node, path, "", AbortSignal.timeout(COPY_MS));
          complete.add(node);
        } catch (err) {
          log.warn("failed to copy a pushed image to a node", { image: image.name, node: node.metadata.name, err });
        }
      }
    };
    const done = Promise.all(Array.from({ length: PARALLEL_COPIES }, copy)).then(() => {
      this.running.delete(path);
      release();
    });
    const replication = { complete, done };
    this.running.set(path, replication);
    return replication;
  }
}
