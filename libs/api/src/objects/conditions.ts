/** The status of an object that has conditions. */
type WithConditions<C> = { readonly conditions?: readonly C[] | undefined } | undefined;

interface AnyCondition {
  readonly type?: string | undefined;
  readonly status?: string | undefined;
}

/** Returns the first condition of a type. With `value`, only a condition with that status matches. */
export function findCondition<C extends AnyCondition>(
  status: WithConditions<C>,
  type: string,
  value?: "True" | "False" | "Unknown",
): C | undefined {
  return status?.conditions?.find((one) => one.type === type && (value === undefined || one.status === value));
}

export function isConditionTrue(status: WithConditions<AnyCondition>, type: string): boolean {
  return findCondition(status, type, "True") !== undefined;
}
