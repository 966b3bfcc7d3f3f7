import type { NodeStatus } from "@trireme/api";
import type { Clock } from "@trireme/base";
import type { Cri } from "@trireme/cri";
import type { Logger } from "@trireme/telemetry";

// The kubelet's limits, which bound the size of a Node, and its refresh interval.
const MAX_IMAGES = 50;
const MAX_NAMES = 5;
const REFRESH_MS = 30_000;

/** The largest images of the node, for `status.images`. The scheduler prefers nodes that have a pod's images. */
export class ImageReport {
  private readonly cri: Pick<Cri, "listImages">;
  private readonly clock: Clock;
  private readonly log: Logger;
  private images: NodeStatus["images"];
  private listedAt = Number.NEGATIVE_INFINITY;

  constructor(cri: Pick<Cri, "listImages">, clock: Clock, log: Logger) {
    this.cri = cri;
    this.clock = clock;
    this.log = log;
  }

  /** Returns the last list, if any. It is refreshed in the background, so that a slow runtime delays no heartbeat. */
  read(): NodeStatus["images"] {
    if (this.clock.monotonic() - this.listedAt >= REFRESH_MS) {
      this.listedAt = this.clock.monotonic();
      this.refresh().catch((err: unknown) => this.log.warn("failed to list images", { err }));
    }
    return this.images;
  }

  private async refresh(): Promise<void> {
    this.images = (await this.cri.listImages())
      .map(({ repoDigests, repoTags, size }) => ({
        names: [...repoDigests.toSorted(), ...repoTags.toSorted()].slice(-MAX_NAMES),
        sizeBytes: Number(size),
      }))
      .filter(({ names, sizeBytes }) => names.length > 0 && sizeBytes > 0)
      .toSorted((a, b) => b.sizeBytes - a.sizeBytes || (a.names[0]! < b.names[0]! ? -1 : 1))
      .slice(0, MAX_IMAGES);
  }
}
