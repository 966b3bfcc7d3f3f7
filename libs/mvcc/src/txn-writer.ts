import { assert } from "@trireme/base";
import type { KeyIndex } from "./key-index.ts";
import type { DeleteRangeOp, DeleteRangeResult, Op, OpResult, PutOp, PutResult, TxnOp, TxnResult } from "./types.ts";
import type { Version } from "./version.ts";

const NO_BYTES = new Uint8Array(0);

/** Executes a validated operation. Its writes share `revision` and get consecutive sub-revisions. */
export class TxnWriter {
  private readonly index: KeyIndex;
  private readonly revision: number;
  private readonly branches: ReadonlyMap<TxnOp, boolean>;
  private sub = 0;

  /** `branches` records whether each transaction's comparisons succeeded, as evaluated before the first write. */
  constructor(index: KeyIndex, revision: number, branches: ReadonlyMap<TxnOp, boolean> = new Map()) {
    this.index = index;
    this.revision = revision;
    this.branches = branches;
  }

  /** Whether anything was written. */
  get hasWritten(): boolean {
    return this.sub > 0;
  }

  run(op: Op): OpResult {
    switch (op.type) {
      case "range":
        return this.index.range(op);
      case "put":
        return this.put(op);
      case "deleteRange":
        return this.deleteRange(op);
      case "txn":
        return this.txn(op);
    }
  }

  private txn(op: TxnOp): TxnResult {
    const succeeded = this.branches.get(op);
    assert(succeeded !== undefined, "transaction executed before its compares were evaluated");
    const responses = (succeeded ? op.success : op.failure).map((child) => this.run(child));
    return { type: "txn", succeeded, responses };
  }

  private put(op: PutOp): PutResult {
    const live = this.index.live(op.key);
    const prev = this.index.head(op.key);
    this.write({
      // Share the key string with the previous version to save memory.
      key: prev?.key ?? op.key,
      value: op.ignoreValue && live !== undefined ? live.value : this.index.recentValues.retain(op.value),
      createRevision: live?.createRevision ?? this.revision,
      version: (live?.version ?? 0) + 1,
      lease: op.ignoreLease && live !== undefined ? live.lease : op.lease,
      prev,
    });
    return { type: "put", prevKv: op.prevKv ? live : undefined };
  }

  private deleteRange(op: DeleteRangeOp): DeleteRangeResult {
    const deleted = this.index.liveKeys(op.key, op.rangeEnd);
    for (const prev of deleted) {
      this.write({ key: prev.key, value: NO_BYTES, createRevision: 0, version: 0, lease: 0n, prev });
    }
    return { type: "deleteRange", deleted: deleted.length, prevKvs: op.prevKv ? deleted : [] };
  }

  private write(version: Omit<Version, "modRevision" | "sub">): void {
    this.index.put({ ...version, modRevision: this.revision, sub: this.sub });
    this.sub += 1;
  }
}
