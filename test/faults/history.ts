import { type RegisterOp, checkRegister } from "../guarantees/linearizability.ts";

/** A client request and its outcome. Times are in milliseconds, all from the same monotonic clock. */
export interface Op {
  readonly kind: "read" | "serializableRead" | "put" | "delete" | "compareAndSet";
  readonly key: string;
  /** The written value, unique in the history. */
  readonly value?: string | undefined;
  /** The expected value of a compare-and-set. */
  readonly expected?: string | undefined;
  readonly called: number;
  readonly outcome: Outcome;
}

/** `rejected`: the request definitely has no effect. `unknown`: it may have been or may still be applied. */
export type Outcome =
  | {
      readonly kind: "ok";
      readonly returned: number;
      readonly revision: number;
      /** The value that a read or a failed compare-and-set returned. */
      readonly found?: string | undefined;
      /** Whether the request changed the key. */
      readonly changed: boolean;
    }
  | { readonly kind: "rejected" }
  | { readonly kind: "unknown" };

/** A change to a key. `value` is undefined for a deletion. */
export interface Change {
  readonly revision: number;
  readonly key: string;
  readonly value: string | undefined;
}

export interface HistoryResult {
  readonly violations: readonly string[];
  /** Number of acknowledged writes that were lost. */
  readonly lost: number;
  readonly acknowledged: number;
  readonly rejected: number;
  readonly unknown: number;
  readonly operations: number;
  /** Number of keys with too many concurrent operations to check for linearizability. */
  readonly undecided: number;
}

/** All changes to the keys under a prefix, as reported by the store. */
export class History {
  readonly changes: Change[] = [];
  private readonly byKey = new Map<string, Change[]>();
  private readonly byRevision = new Map<number, Change[]>();

  /** Appends changes in order, skipping revisions that are already recorded. */
  add(changes: readonly Change[]): void {
    const known = this.changes.at(-1)?.revision ?? 0;
    for (const change of changes.filter(({ revision }) => revision > known)) {
      this.changes.push(change);
      append(this.byKey, change.key, change);
      append(this.byRevision, change.revision, change);
    }
  }

  /** Returns the value of a key at a revision. */
  at(key: string, revision: number): string | undefined {
    return this.byKey.get(key)?.findLast((change) => change.revision <= revision)?.value;
  }

  contains(revision: number, key: string, value: string | undefined): boolean {
    return this.byRevision.get(revision)?.some((change) => change.key === key && change.value === value) ?? false;
  }
}

function append<K>(map: Map<K, Change[]>, key: K, change: Change): void {
  const list = map.get(key);
  if (list === undefined) map.set(key, [change]);
  else list.push(change);
}

/**
 * Checks that each response matches the store's history at its revision, and that revisions respect real-time order.
 * Also checks each key for linearizability, without relying on revisions.
 */
export function checkHistory(ops: readonly Op[], history: History): HistoryResult {
  const violations: string[] = [];
  let lost = 0;
  const values = new Set(history.changes.map(({ value }) => value));
  for (const op of ops) {
    const { outcome, key } = op;
    if (outcome.kind === "rejected" && op.value !== undefined && values.has(op.value)) {
      violations.push(`S8: ${key}=${op.value} happened although it was rejected`);
    }
    if (outcome.kind !== "ok") continue;
    const { revision, changed, found } = outcome;
    if (changed && !history.contains(revision, key, op.value)) {
      lost += 1;
      violations.push(`S7: ${key}=${op.value ?? "(deleted)"} was acknowledged at revision ${revision}, but is missing`);
    }
    const expected = history.at(key, revision);
    if (!changed && found !== expected) {
      violations.push(`S8: ${key} is ${found} at revision ${revision}, expected ${expected}`);
    }
  }
  violations.push(...checkRealTime(ops));
  const { undecided, violations: notLinearizable } = checkRegisters(ops);
  violations.push(...notLinearizable);
  const writes = ops.filter(({ kind }) => kind !== "read" && kind !== "serializableRead");
  const count = (kind: Outcome["kind"]): number => writes.filter(({ outcome }) => outcome.kind === kind).length;
  const acknowledged = ops.filter(({ outcome }) => outcome.kind === "ok" && outcome.changed).length;
  const operations = ops.filter(({ outcome }) => outcome.kind !== "rejected").length;
  const rejected = count("rejected");
  const unknown = count("unknown");
  return { violations, lost, acknowledged, rejected, unknown, operations, undecided };
}

/** Checks real-time order: no response has a lower revision than one returned before its request was sent. */
function checkRealTime(ops: readonly Op[]): string[] {
  const answered = ops.flatMap(({ kind, key, called, outcome }) =>
    outcome.kind === "ok" ? [{ ...outcome, kind, key, called }] : [],
  );
  const byReturn = answered.toSorted((a, b) => a.returned - b.returned);
  const violations: string[] = [];
  let floor = 0;
  let next = 0;
  for (const op of answered.toSorted((a, b) => a.called - b.called)) {
    while (next < byReturn.length && byReturn[next]!.returned < op.called) {
      floor = Math.max(floor, byReturn[next++]!.revision);
    }
    // A write must return a higher revision than any earlier response, and other requests at least the same revision.
    // Serializable reads are exempt, since they may be stale.
    const least = op.changed ? floor + 1 : floor;
    if (op.kind !== "serializableRead" && op.revision < least) {
      const text = `returned revision ${op.revision} after revision ${floor} was acknowledged`;
      violations.push(`S8: a ${op.kind} of ${op.key} ${text}`);
    }
  }
  return violations;
}

function checkRegisters(ops: readonly Op[]): { undecided: number; violations: string[] } {
  const byKey = Map.groupBy(ops, ({ key }) => key);
  const violations: string[] = [];
  let undecided = 0;
  for (const [key, history] of byKey) {
    const verdict = checkRegister(history.flatMap(toRegisterOp));
    if (verdict === "undecided") undecided += 1;
    if (verdict === "not linearizable") violations.push(`S8: the history of ${key} is not linearizable`);
  }
  return { undecided, violations };
}

function toRegisterOp({ kind, value, expected, called, outcome }: Op): RegisterOp[] {
  if (outcome.kind === "rejected" || kind === "serializableRead") return [];
  if (kind === "read") {
    return outcome.kind === "ok" ? [{ kind, found: outcome.found, called, returned: outcome.returned }] : [];
  }
  const returned = outcome.kind === "ok" ? outcome.returned : Infinity;
  // Treat a request that changed nothing as a read.
  if (outcome.kind === "ok" && !outcome.changed) return [{ kind: "read", found: outcome.found, called, returned }];
  if (kind !== "compareAndSet") return [{ kind: "write", value, called, returned }];
  const succeeded = outcome.kind === "ok" ? { succeeded: true as const } : {};
  return [{ kind, value, expected, called, returned, ...succeeded }];
}
