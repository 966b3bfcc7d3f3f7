import { TriremeError } from "@trireme/base";
import { scanEnd } from "./bytes.ts";
import { checkReadable, isUnsorted, project } from "./range.ts";
import type { MvccStore } from "./store.ts";
import { checkOp } from "./txn.ts";
import type { KeyValue, RangeOp } from "./types.ts";
import { isTombstone, versionAt } from "./version.ts";

/**
 * Reads a range in chunks without blocking writes, like etcd's RangeStream. All chunks are read at one revision. The
 * history is pinned until the caller calls {@link release}.
 */
export class RangeStream {
  /** Number of keys found in the range so far. */
  count = 0;
  readonly release: () => void;
  private readonly store: MvccStore;
  private readonly op: RangeOp;
  private readonly revision: number;
  private readonly restores: number;
  private cursor: string | undefined;
  private taken = 0;

  /** Throws the same errors as {@link MvccStore.range}. The range must satisfy {@link supports}. */
  constructor(store: MvccStore, op: RangeOp) {
    checkOp(op);
    checkReadable(op, { compacted: store.compactRevision, current: store.revision });
    this.store = store;
    this.op = op;
    this.revision = op.revision > 0 ? op.revision : store.revision;
    this.restores = store.restores;
    this.cursor = op.key;
    this.release = store.pin();
  }

  /** Whether a range can be streamed: it is in key order and unfiltered. */
  static supports(op: RangeOp): boolean {
    return op.rangeEnd !== "" && isUnsorted(op);
  }

  /** Whether the limit truncated the result. Valid after the last chunk. */
  get more(): boolean {
    return this.op.limit > 0 && !this.op.countOnly && this.count > this.op.limit;
  }

  /** Scans up to `keys` more keys and returns the matches, which may be empty. Returns undefined when done. */
  next(keys: number): readonly KeyValue[] | undefined {
    const { op, store, revision } = this;
    if (this.cursor === undefined) return undefined;
    if (store.restores !== this.restores) {
      // Continuing would mix data from before and after the snapshot restore (B15).
      throw new TriremeError("Cancelled", "the leader's snapshot replaced the state during the read; retry");
    }
    const found: KeyValue[] = [];
    let scanned = 0;
    const finished = store.scanHeads(
      this.cursor,
      (key, head) => {
        if (scanned === keys) {
          this.cursor = key;
          return false;
        }
        scanned += 1;
        const version = versionAt(head, revision);
        if (version === undefined || isTombstone(version)) return true;
        this.count += 1;
        if (op.countOnly || (op.limit > 0 && this.taken >= op.limit)) return true;
        this.taken += 1;
        found.push(project(op, version));
        return true;
      },
      scanEnd(op.key, op.rangeEnd),
    );
    if (finished) this.cursor = undefined;
    return found;
  }
}
