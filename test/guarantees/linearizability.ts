/** An operation on one key. If its outcome is unknown, it may take effect at any time after the call, or never. */
export interface RegisterOp {
  readonly kind: "read" | "write" | "compareAndSet";
  /** The value to write; undefined to delete the key. */
  readonly value?: string | undefined;
  /** The expected value of a compare-and-set. */
  readonly expected?: string | undefined;
  /** The value that a read returned. */
  readonly found?: string | undefined;
  /** Set when a compare-and-set succeeded; undefined when the outcome is unknown. A failed one is recorded as a read. */
  readonly succeeded?: true;
  readonly called: number;
  /** Infinity when the outcome is unknown. */
  readonly returned: number;
}

/** `undecided`: the search reached its limit. */
export type Verdict = "linearizable" | "not linearizable" | "undecided";

/** Maximum number of visited states. */
const MAX_STATES = 30_000;

type State = string | undefined;

/** Returns the state after `op`, or false when its response is impossible in `state`. */
function next(op: RegisterOp, state: State): State | false {
  switch (op.kind) {
    case "read":
      return op.found === state ? state : false;
    case "write":
      return op.value;
    case "compareAndSet": {
      const holds = state === op.expected;
      if (op.succeeded === true && !holds) return false;
      return holds ? op.value : state;
    }
  }
}

/**
 * Checks that the history of one key is linearizable, with the algorithm of Wing and Gong and Lowe's cache of visited states.
 * `initial` is the value before the history.
 */
export function checkRegister(history: readonly RegisterOp[], initial?: string): Verdict {
  const ops = relevant(history).toSorted((a, b) => a.called - b.called);
  const done = ops.map(() => false);
  const seen = new Set<string>();
  let budget = MAX_STATES;
  let first = 0;

  const search = (state: State): boolean => {
    const savedFirst = first;
    while (first < ops.length && done[first] === true) first += 1;
    // An operation cannot be linearized before another one that returned before it was called.
    let horizon = Infinity;
    let open = false;
    let key = `${state ?? "\0"}|${first}`;
    for (let i = first; i < ops.length && ops[i]!.called <= horizon; i++) {
      if (done[i] === true) {
        key += `,${i}`;
        continue;
      }
      if (ops[i]!.returned !== Infinity) open = true;
      horizon = Math.min(horizon, ops[i]!.returned);
    }
    const verdict = !open || explore(state, horizon, key);
    first = savedFirst;
    return verdict;
  };

  const explore = (state: State, horizon: number, key: string): boolean => {
    if (seen.has(key)) return false;
    seen.add(key);
    if (--budget <= 0) throw new LimitReached();
    for (let i = first; i < ops.length && ops[i]!.called <= horizon; i++) {
      if (done[i] === true) continue;
      const after = next(ops[i]!, state);
      if (after === false) continue;
      done[i] = true;
      if (search(after)) return true;
      done[i] = false;
    }
    return false;
  };

  try {
    return search(initial) ? "linearizable" : "not linearizable";
  } catch (error) {
    if (error instanceof LimitReached) return "undecided";
    throw error;
  }
}

class LimitReached extends Error {}

/**
 * Drops operations that do not constrain the result: reads without a response, and writes of unknown outcome whose value was
 * never read. Each value is written only once, so such a write may as well never have happened.
 */
function relevant(history: readonly RegisterOp[]): RegisterOp[] {
  const seen = new Set<string>();
  for (const { kind, found, expected } of history) {
    if (kind === "read" && found !== undefined) seen.add(found);
    if (kind === "compareAndSet" && expected !== undefined) seen.add(expected);
  }
  return history.filter((op) => {
    if (op.returned !== Infinity) return true;
    if (op.kind === "read") return false;
    return op.value === undefined || seen.has(op.value);
  });
}
