/**
 * The intended breaks of Trireme's protocols since the last release. A key is a name that CHANGELOG.md must mention.
 * Its value has the findings of `buf breaking`, each as the rule and the names that its message quotes.
 */
export const INTENDED: Readonly<Record<string, readonly string[]>> = {};

/** A line of `buf breaking --error-format json`. */
export interface Finding {
  readonly type: string;
  readonly message: string;
}

/** Returns a problem for each finding that is not intended, and for each intended one that is missing. */
export function compareBreaks(findings: readonly Finding[], intended: readonly string[]): string[] {
  const found = findings.map(({ type, message }) => {
    const names = [...message.matchAll(/"([\w./]+)"/g)].map(([, name]) => name);
    return { key: [type, ...names].join(" "), message };
  });
  return [
    ...found.filter(({ key }) => !intended.includes(key)).map(({ key, message }) => `${message} Add "${key}".`),
    ...intended.filter((key) => !found.some((one) => one.key === key)).map((key) => `No such break. Remove "${key}".`),
  ];
}
