import { createHash } from "node:crypto";
import { type FrameSource, type MvccStore, takeSnapshot } from "@trireme/mvcc";
import type { SnapshotMeta } from "@trireme/raft";
import { snapshotEnd, snapshotHead, snapshotPiece } from "./snapshot-file.ts";

// Format: a snapshot file (see snapshot-file.ts) | zeros up to a multiple of 512 | SHA-256 of all previous bytes.
// etcd's tools recognize a backup by a size of 32 bytes more than a multiple of 512.
const PAGE_BYTES = 512;

/** Returns a backup of the current state as a stream of lazily generated chunks. */
export function createBackup(store: MvccStore, meta: SnapshotMeta): FrameSource {
  const snapshot = takeSnapshot(store);
  const inner = createHash("sha256");
  const outer = createHash("sha256");
  let bytes = 0;
  const out = (piece: Buffer): Buffer => {
    outer.update(piece);
    bytes += piece.length;
    return piece;
  };
  const file = (piece: Buffer): Buffer => {
    inner.update(piece);
    return out(piece);
  };
  let stage: "head" | "frames" | "end" | "done" = "head";
  const next = (): Uint8Array | undefined => {
    switch (stage) {
      case "head":
        stage = "frames";
        return file(snapshotHead(meta));
      case "frames": {
        const frame = snapshot.next();
        if (frame !== undefined) return file(snapshotPiece(frame));
        stage = "end";
        return file(snapshotEnd());
      }
      case "end": {
        stage = "done";
        const digest = out(inner.digest());
        const padding = out(Buffer.alloc((PAGE_BYTES - (bytes % PAGE_BYTES)) % PAGE_BYTES));
        return Buffer.concat([digest, padding, outer.digest()]);
      }
      case "done":
        return undefined;
    }
  };
  return { next, release: snapshot.release };
}
