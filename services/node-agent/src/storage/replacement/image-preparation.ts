import type { Node } from "@trireme/api";
import { type Clock, errorFrom, within } from "@trireme/base";
import { type NodeInspection, type Replacement, isHandingOver } from "@trireme/contracts";
import type { Logger } from "@trireme/telemetry";

/** The time for all images of a replacement. */
const PREPARE_MS = 300_000;
/** A shutdown has 60 s to stop the pods of its moves, which start after 35 s at the latest. */
const HAND_OVER_MS = 20_000;
const RECHECK_MS = 250;

export interface ImagePreparationOptions {
  /** Gets and unpacks an image as for a pod of a namespace. Returns `pending` after a few seconds, and continues. */
  readonly unpackImage: (namespace: string, image: string) => Promise<NodeInspection>;
  readonly nodeOf: (name: string) => Node | undefined;
  readonly clock: Clock;
  readonly log: Logger;
}

interface Preparation {
  readonly id: string;
  /** Monotonic. */
  readonly startedAt: number;
  readonly done: Promise<true>;
}

/** Returns how long after its start a replacement waits for images. `from` is the node that the volumes leave. Pure. */
function imageWaitMs(from: Node | undefined): number {
  // The pods of a lost node are down already.
  if (from === undefined) return 0;
  return isHandingOver(from) ? HAND_OVER_MS : PREPARE_MS;
}

/** Unpacks the images of the pods that follow volumes to this node. A failure only costs time, so nothing throws. */
export class ImagePreparation {
  private readonly options: ImagePreparationOptions;
  /** By the first volume of the replacement. */
  private readonly preparations = new Map<string, Preparation>();

  constructor(options: ImagePreparationOptions) {
    this.options = options;
  }

  /** Idempotent. */
  start(namespace: string, { id, images = [], volumes: [name = ""] }: Replacement): void {
    if (images.length === 0 || this.preparations.get(name)?.id === id) return;
    const startedAt = this.options.clock.monotonic();
    this.preparations.set(name, { id, startedAt, done: this.unpack(namespace, images, startedAt + PREPARE_MS) });
  }

  /** Returns once the images are unpacked or late. The limit shrinks if the source begins to hand over meanwhile. */
  async wait({ from = "", id, volumes: [name = ""] }: Replacement, signal: AbortSignal): Promise<void> {
    const { clock, nodeOf } = this.options;
    const preparation = this.preparations.get(name);
    if (preparation?.id !== id) return;
    while (!signal.aborted && clock.monotonic() - preparation.startedAt < imageWaitMs(nodeOf(from)))
      if (await within(clock, RECHECK_MS, preparation.done)) return;
  }

  /** Drops the record of a volume whose replacement has ended. */
  drop(volume: string): void {
    this.preparations.delete(volume);
  }

  private async unpack(namespace: string, images: readonly string[], deadline: number): Promise<true> {
    const { clock, log, unpackImage } = this.options;
    for (const image of images) {
      let result: NodeInspection = { status: "pending", message: "timed out" };
      try {
        while (result.status === "pending" && clock.monotonic() < deadline)
          result = await unpackImage(namespace, image);
      } catch (thrown) {
        result = { status: "missing", message: errorFrom(thrown).message };
      }
      if (result.status !== "found") log.warn("failed to prepare image", { namespace, image, reason: result.message });
    }
    return true;
  }
}
