import { ownValue } from "@trireme/base";

/** `exists` and `!` take no values. `!=`, `notin` and `!` also match absent keys. */
export type LabelOperator = "=" | "!=" | "in" | "notin" | "exists" | "!" | ">" | "<";

/** One comma-separated term of a label selector. */
export interface LabelRequirement {
  readonly key: string;
  readonly op: LabelOperator;
  readonly values: readonly string[];
}

export type Labels = Readonly<Record<string, string>> | undefined | null;

/** Combined requirements of a selector for one label. */
interface KeyRequirements {
  isPresent: boolean;
  isAbsent: boolean;
  /** Allowed label values, or undefined if any value is allowed. */
  allowed: Set<string> | undefined;
  readonly denied: Set<string>;
  above: number;
  below: number;
}

/** Above this number of selector keys, matching iterates over the object's labels instead. */
const FEW_KEYS = 8;

/**
 * A compiled label selector. Requirements are merged per key, so matching is linear in the number of selector keys or
 * the number of labels, whichever is smaller.
 */
export class SelectorMatcher {
  private readonly byKey = new Map<string, KeyRequirements>();
  private readonly presentKeys: number;

  constructor(requirements: readonly LabelRequirement[]) {
    for (const requirement of requirements) this.add(requirement);
    this.presentKeys = [...this.byKey.values()].filter((required) => required.isPresent).length;
  }

  matches(labels: Labels): boolean {
    if (this.byKey.size <= FEW_KEYS) {
      for (const [key, required] of this.byKey) {
        // Own properties only: a label may be named `constructor`.
        if (!meets(required, ownValue(labels, key))) return false;
      }
      return true;
    }
    let present = 0;
    for (const [key, value] of Object.entries(labels ?? {})) {
      const required = this.byKey.get(key);
      if (required === undefined) continue;
      if (!meets(required, value)) return false;
      if (required.isPresent) present += 1;
    }
    return present === this.presentKeys;
  }

  private add({ key, op, values }: LabelRequirement): void {
    let required = this.byKey.get(key);
    if (required === undefined) {
      required = {
        isPresent: false,
        isAbsent: false,
        allowed: undefined,
        denied: new Set(),
        above: -Infinity,
        below: Infinity,
      };
      this.byKey.set(key, required);
    }
    if (op === "!") required.isAbsent = true;
    else if (op === "!=" || op === "notin") for (const value of values) required.denied.add(value);
    else required.isPresent = true;
    if (op === "=" || op === "in") {
      const given = new Set(values);
      required.allowed =
        required.allowed === undefined ? given : new Set([...given].filter((value) => required.allowed!.has(value)));
    }
    if (op === ">") required.above = Math.max(required.above, Number(values[0]));
    if (op === "<") required.below = Math.min(required.below, Number(values[0]));
  }
}

function meets(required: KeyRequirements, value: string | undefined): boolean {
  if (value === undefined) return !required.isPresent;
  if (required.isAbsent || required.denied.has(value)) return false;
  if (required.allowed !== undefined && !required.allowed.has(value)) return false;
  if (required.above === -Infinity && required.below === Infinity) return true;
  return /^-?\d+$/.test(value) && Number(value) > required.above && Number(value) < required.below;
}
