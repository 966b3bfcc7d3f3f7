import { compareBytes, inRange } from "./bytes.ts";
import { storeError } from "./errors.ts";
import type { Command, Compare, CompareResult, DeleteRangeOp, KeyValue, Op, TxnOp } from "./types.ts";

/**
 * Maximum number of comparisons, and of operations per branch, in a transaction (etcd's default). Bounds apply time.
 */
export const MAX_TXN_OPS = 128;

/** Maximum depth of nested transactions. Limits the recursion. */
const MAX_TXN_DEPTH = 16;

/** Rejects a command that is invalid regardless of the state, with etcd's error. */
export function checkCommand(command: Command): void {
  if (command.type === "put" || command.type === "deleteRange" || command.type === "txn") checkOp(command);
}

/** Rejects an operation that is invalid regardless of the state, with etcd's error. */
export function checkOp(op: Op, depth = 0): void {
  switch (op.type) {
    case "range":
    case "deleteRange":
      if (op.key === "") throw storeError("emptyKey");
      return;
    case "put":
      if (op.key === "") throw storeError("emptyKey");
      if (op.ignoreValue && op.value.length > 0) throw storeError("valueProvided");
      if (op.ignoreLease && op.lease !== 0n) throw storeError("leaseProvided");
      return;
    case "txn": {
      const most = Math.max(op.compare.length, op.success.length, op.failure.length);
      if (most > MAX_TXN_OPS || depth >= MAX_TXN_DEPTH) throw storeError("tooManyOps");
      for (const compare of op.compare) if (compare.key === "") throw storeError("emptyKey");
      for (const child of op.success) checkOp(child, depth + 1);
      for (const child of op.failure) checkOp(child, depth + 1);
      if (depth === 0) checkDuplicates(op);
    }
  }
}

/** Whether a command can add data in either branch. Such commands are rejected when the quota is exceeded. */
export function addsData(command: Command | Op): boolean {
  switch (command.type) {
    case "put":
    case "leaseGrant":
      return true;
    case "txn":
      return command.success.some(addsData) || command.failure.some(addsData);
    default:
      return false;
  }
}

interface WriteSet {
  readonly puts: Set<string>;
  readonly deletes: DeleteRangeOp[];
}

/** Rejects transactions that write a key twice: one revision would have two versions of it. */
function checkDuplicates(txn: TxnOp): void {
  writeSetOf(txn.success);
  writeSetOf(txn.failure);
}

function writeSetOf(ops: readonly Op[]): WriteSet {
  const all: WriteSet = { puts: new Set(), deletes: [] };
  for (const op of ops) {
    if (op.type === "range") continue;
    // Only one branch of a nested transaction runs, so both branches may write the same keys.
    const branches =
      op.type === "txn"
        ? [writeSetOf(op.success), writeSetOf(op.failure)]
        : [{ puts: new Set(op.type === "put" ? [op.key] : []), deletes: op.type === "deleteRange" ? [op] : [] }];
    for (const branch of branches) {
      for (const key of branch.puts) {
        const twice = all.puts.has(key) || all.deletes.some((range) => inRange(key, range.key, range.rangeEnd));
        if (twice) throw storeError("duplicateKey");
      }
      for (const range of branch.deletes) {
        for (const key of all.puts) if (inRange(key, range.key, range.rangeEnd)) throw storeError("duplicateKey");
      }
    }
    for (const branch of branches) {
      for (const key of branch.puts) all.puts.add(key);
      all.deletes.push(...branch.deletes);
    }
  }
  return all;
}

/** Whether a key-value pair (undefined when the key does not exist) satisfies the comparison. */
export function holds(compare: Compare, kv: KeyValue | undefined): boolean {
  if (compare.target === "value") {
    // A missing key has no value, so every comparison of its value fails.
    return kv !== undefined && matches(compare.result, compareBytes(kv.value, compare.value));
  }
  const actual = kv === undefined ? 0n : revisionOf(compare.target, kv);
  return matches(compare.result, actual < compare.value ? -1 : actual > compare.value ? 1 : 0);
}

function revisionOf(target: "version" | "create" | "mod" | "lease", kv: KeyValue): bigint {
  switch (target) {
    case "version":
      return BigInt(kv.version);
    case "create":
      return BigInt(kv.createRevision);
    case "mod":
      return BigInt(kv.modRevision);
    case "lease":
      return kv.lease;
  }
}

function matches(result: CompareResult, order: number): boolean {
  switch (result) {
    case "=":
      return order === 0;
    case "!=":
      return order !== 0;
    case ">":
      return order > 0;
    case "<":
      return order < 0;
  }
}
