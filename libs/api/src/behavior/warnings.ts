/** Returns the warning if the condition is truthy. */
export function when(condition: unknown, warning: string): string[] {
  return condition ? [warning] : [];
}
