import type { BTree } from "@trireme/base";
import { compareBytes, scanEnd } from "./bytes.ts";
import { storeError } from "./errors.ts";
import type { KeyValue, RangeOp, RangeResult } from "./types.ts";
import { type Version, isTombstone, versionAt } from "./version.ts";

const NO_BYTES = new Uint8Array(0);

/** The readable revisions, `[compacted, current]`. */
export interface ReadableRevisions {
  readonly compacted: number;
  readonly current: number;
}

/** Throws if the requested revision is compacted or in the future. */
export function checkReadable(op: RangeOp, readable: ReadableRevisions): void {
  if (op.revision <= 0) return;
  if (op.revision > readable.current) throw storeError("futureRevision");
  if (op.revision < readable.compacted) throw storeError("compacted");
}

/** Reads a range. The caller must have validated the revision. */
export function readRange(tree: BTree<Version>, op: RangeOp): RangeResult {
  const revision = op.revision > 0 ? op.revision : Number.MAX_SAFE_INTEGER;
  const unsorted = isUnsorted(op);
  const found: Version[] = [];
  let count = 0;
  const take = (head: Version | undefined): void => {
    const version = versionAt(head, revision);
    if (version === undefined || isTombstone(version)) return;
    count += 1;
    if (op.countOnly || (unsorted && op.limit > 0 && found.length >= op.limit)) return;
    if (isFilteredOut(op, version)) return;
    found.push(version);
  };
  if (op.rangeEnd === "") {
    take(tree.get(op.key));
  } else {
    tree.scan(op.key, scanEnd(op.key, op.rangeEnd), (_key, head) => {
      take(head);
      return true;
    });
  }
  // Values are removed last, because a keys-only read can be sorted by value.
  const result = (kvs: Version[], more: boolean): RangeResult => ({
    type: "range",
    kvs: op.keysOnly ? kvs.map((version) => project(op, version)) : kvs,
    count,
    more,
  });
  if (unsorted) return result(found, op.limit > 0 && !op.countOnly && count > op.limit);
  sortFound(op, found);
  const more = op.limit > 0 && found.length > op.limit;
  return result(more ? found.slice(0, op.limit) : found, more);
}

/** Whether the range is read in key order and unfiltered, so that the scan can stop collecting at the limit. */
export function isUnsorted(op: RangeOp): boolean {
  const sorted = op.sortOrder === "descend" || op.sortTarget !== "key";
  return !sorted && !op.minModRevision && !op.maxModRevision && !op.minCreateRevision && !op.maxCreateRevision;
}

function isFilteredOut(op: RangeOp, version: Version): boolean {
  return (
    (op.minModRevision > 0 && version.modRevision < op.minModRevision) ||
    (op.maxModRevision > 0 && version.modRevision > op.maxModRevision) ||
    (op.minCreateRevision > 0 && version.createRevision < op.minCreateRevision) ||
    (op.maxCreateRevision > 0 && version.createRevision > op.maxCreateRevision)
  );
}

/** Removes the value for keys-only reads. */
export function project(op: RangeOp, version: Version): KeyValue {
  return op.keysOnly ? { ...withoutChain(version), value: NO_BYTES } : version;
}

function withoutChain(version: Version): KeyValue {
  const { key, value, createRevision, modRevision, lease } = version;
  return { key, value, createRevision, modRevision, version: version.version, lease };
}

function sortFound(op: RangeOp, found: Version[]): void {
  const sign = op.sortOrder === "descend" ? -1 : 1;
  const order = (a: KeyValue, b: KeyValue): number => {
    switch (op.sortTarget) {
      case "key":
        return a.key < b.key ? -1 : a.key > b.key ? 1 : 0;
      case "version":
        return a.version - b.version;
      case "create":
        return a.createRevision - b.createRevision;
      case "mod":
        return a.modRevision - b.modRevision;
      case "value":
        return compareBytes(a.value, b.value);
    }
  };
  found.sort((a, b) => sign * order(a, b));
}
