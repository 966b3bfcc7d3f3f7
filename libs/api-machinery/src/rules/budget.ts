import { type Evaluation, type Program, evaluate } from "@trireme/cel";

/**
 * CEL cost limits per expression (about 15 ms) and per object (about 50 ms). They are lower than in Kubernetes (1
 * million and 10 million) because evaluation blocks the event loop, but still allow comparing 200 items pairwise.
 */
const EXPRESSION_BUDGET = 300_000;
const OBJECT_BUDGET = 1_000_000;

/** A runtime cost budget shared by a set of CEL rules. */
export class RuleBudget {
  private remaining: number;
  private readonly whole: RuleBudget | undefined;

  /** Costs are also charged to the parent budget `whole`, if given. */
  constructor(limit = OBJECT_BUDGET, whole?: RuleBudget) {
    this.remaining = limit;
    this.whole = whole;
  }

  /** Whether the budget is spent, so that no further rules may run. */
  get isSpent(): boolean {
    return this.left < 0;
  }

  evaluate(program: Program, variables: ReadonlyMap<string, unknown>): Evaluation {
    const result = evaluate(program, variables, Math.min(EXPRESSION_BUDGET, Math.max(0, this.left)));
    this.spend(result.cost);
    return result;
  }

  /** Exhausts the budget so that no further rules are evaluated. */
  end(): void {
    this.remaining = -1;
  }

  spend(cost: number): void {
    this.remaining -= cost;
    this.whole?.spend(cost);
  }

  private get left(): number {
    return Math.min(this.remaining, this.whole?.left ?? Infinity);
  }
}
