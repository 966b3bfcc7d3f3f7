import { credentials } from "@grpc/grpc-js";
import { ignoring } from "@trireme/base";
import { Kind, SnapshotsClient } from "@trireme/proto/containerd/services/snapshots/v1/snapshots";
import { READ_TIMEOUT_MS, createCall, metadataOf, methodsOf, readStream } from "./call.ts";

const snapshotter = "overlayfs";

/** An unpacked layer of an image, or the writable folder of a container. */
export interface Snapshot {
  readonly name: string;
  /** The name of the layer below, or "". */
  readonly parent: string;
  readonly isLayer: boolean;
  readonly labels: Readonly<Record<string, string>>;
}

/** Client for containerd's overlayfs snapshotter. Methods reject with a TriremeError, and ignore a missing snapshot. */
export class SnapshotStore {
  private readonly client: SnapshotsClient;
  private readonly call = createCall();

  constructor(socket: string) {
    this.client = new SnapshotsClient(`unix://${socket}`, credentials.createInsecure());
  }

  close(): void {
    this.client.close();
  }

  async list(): Promise<Snapshot[]> {
    const all = [];
    for await (const { info } of readStream(this.client.list({ snapshotter, filters: [] }, metadataOf())))
      all.push(...info);
    return all.map((one) => ({ ...one, isLayer: one.kind === Kind.COMMITTED }));
  }

  /** Adds a label with the value "true". */
  async label(name: string, label: string): Promise<void> {
    const info = { name, parent: "", kind: Kind.UNKNOWN, labels: { [label]: "true" } };
    const request = { snapshotter, info, updateMask: [`labels.${label}`] };
    await ignoring("NotFound", this.call("update", READ_TIMEOUT_MS, methodsOf(this.client)("update"), request));
  }

  /** Throws Conflict if the snapshot is the parent of another one. */
  async remove(key: string): Promise<void> {
    const request = { snapshotter, key };
    await ignoring("NotFound", this.call("remove", READ_TIMEOUT_MS, methodsOf(this.client)("remove"), request));
  }
}
