import { crc32 } from "node:zlib";
import { setImmediate } from "node:timers/promises";
import { collectAfter } from "@trireme/base";
import { type FrameSource, type MvccStore, keyFrames, takeSnapshot } from "@trireme/mvcc";

/** A hash of the keys and their history between two revisions, used to compare replicas. */
export interface KeysHash {
  readonly hash: number;
  readonly revision: number;
  readonly compactRevision: number;
}

/** Hashes the keys and their history from the oldest readable revision up to `revision` (0: the newest). */
export async function hashKeys(store: MvccStore, revision: number): Promise<KeysHash> {
  const { compactRevision } = store;
  const upTo = revision === 0 ? store.revision : revision;
  return { hash: await hashFrames(keyFrames(store, upTo, compactRevision)), revision: upTo, compactRevision };
}

/** Hashes the whole state, including leases and members. */
export async function hashState(store: MvccStore): Promise<number> {
  const snapshot = takeSnapshot(store);
  // Skip the first frame. It holds the applied index, which can advance even if the data is unchanged.
  snapshot.next();
  return hashFrames(snapshot);
}

/** Hashes the frames, yielding to the event loop after each. */
export async function hashFrames(source: FrameSource): Promise<number> {
  try {
    let hash = 0;
    for (let frame = source.next(); frame !== undefined; frame = source.next()) {
      hash = crc32(frame, hash);
      collectAfter(frame.length);
      await setImmediate();
    }
    return hash;
  } finally {
    source.release();
  }
}
