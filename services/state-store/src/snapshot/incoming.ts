import { assert } from "@trireme/base";
import { type MvccStore, SnapshotReader } from "@trireme/mvcc";
import type { SnapMessage, SnapshotMeta } from "@trireme/raft";
import type { Logger } from "@trireme/telemetry";
import { SnapshotReceiver, snapshotName } from "./snapshot-file.ts";

/** Maximum number of received snapshots awaiting installation: the current one and one from a newer leader. */
const MAX_RECEIVED = 2;

/** Sink for the chunks of an incoming snapshot. */
export interface SnapshotSink {
  push(piece: Uint8Array): Promise<void>;
  /** Verifies the snapshot, makes it durable, and passes its message to Raft. */
  finish(): Promise<void>;
  abort(): Promise<void>;
}

/**
 * Receives snapshots from the leader. The file is written and the state restored while the data arrives, so that
 * installing it later only swaps the state.
 */
export class IncomingSnapshots {
  private readonly dir: string;
  private readonly log: Logger;
  private readonly received = new Map<number, MvccStore>();

  constructor(dir: string, log: Logger) {
    this.dir = dir;
    this.log = log;
  }

  /** Starts receiving the snapshot of `message`. `onReceived` is called when it is complete, durable and loaded. */
  async open(message: SnapMessage, onReceived: () => void): Promise<SnapshotSink> {
    const reader = new SnapshotReader();
    const name = `incoming-${snapshotName(message.snapshot)}`;
    const receiver = await SnapshotReceiver.create(this.dir, name, (frame) => reader.push(frame));
    return {
      push: (piece) => receiver.push(piece),
      abort: () => receiver.abort(),
      finish: async () => {
        const meta = await receiver.finish();
        assert(meta.index === message.snapshot.index, "the snapshot file does not match its message");
        this.log.info("snapshot received", { index: meta.index, term: meta.term });
        this.received.set(meta.index, reader.finish());
        const [oldest] = this.received.keys();
        if (oldest !== undefined && this.received.size > MAX_RECEIVED) this.received.delete(oldest);
        onReceived();
      },
    };
  }

  /** Returns the store that was restored from a received snapshot. */
  take(meta: SnapshotMeta): MvccStore {
    const store = this.received.get(meta.index);
    assert(store !== undefined, "cannot install a snapshot that was not received");
    this.received.clear();
    return store;
  }
}
