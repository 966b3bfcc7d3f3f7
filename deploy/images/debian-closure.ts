/**
 * Maps each package to its dependencies, as reported by `apt-cache depends`. Each dependency is a list of alternatives
 * in order of preference. Virtual packages are replaced by their providers.
 */
export type Dependencies = ReadonlyMap<string, readonly (readonly string[])[]>;

/** Parses the output of `apt-cache depends --recurse --important`. */
export function parseDepends(text: string): Dependencies {
  const out = new Map<string, string[][]>();
  let choices: string[][] = [];
  /** Whether the previous dependency was marked with `|`, which makes the next dependency an alternative to it. */
  let open = false;
  /** Whether the last dependency was a virtual package. Its providers are listed on the following indented lines. */
  let virtual = false;
  for (const line of text.split("\n")) {
    const depends = /^ ([ |])(?:Pre)?Depends: (<?)([^\s:<>]+)(?::\w+)?>?$/.exec(line);
    const provider = /^ {4}(\S+)$/.exec(line)?.[1];
    if (depends !== null) {
      const [, bar, mark, name = ""] = depends;
      if (!open) choices.push([]);
      virtual = mark === "<";
      if (!virtual) choices.at(-1)?.push(name);
      open = bar === "|";
    } else if (provider !== undefined) {
      if (virtual) choices.at(-1)?.push(provider);
    } else if (/^\S+$/.test(line)) {
      choices = [];
      open = false;
      // Skip the empty entries that apt-cache prints for virtual packages (`<name>`).
      if (!line.startsWith("<")) out.set(line, choices);
    }
  }
  return out;
}

/**
 * Returns the packages and their transitive dependencies, sorted. Skips packages in `without` and does not follow their
 * dependencies. Among alternatives, prefers a package that is already included, otherwise the first. Throws for unknown
 * packages.
 */
export function closureOf(
  packages: readonly string[],
  dependencies: Dependencies,
  without: ReadonlySet<string> = new Set(),
): string[] {
  const found = new Set<string>();
  const queue = [...packages];
  /** Dependencies with several alternatives. They are resolved after all other dependencies. */
  const open: (readonly string[])[] = [];
  for (;;) {
    const name = queue.shift() ?? open.shift()?.reduce(preferring(found, without));
    if (name === undefined) return [...found].toSorted();
    if (found.has(name) || without.has(name)) continue;
    const choices = dependencies.get(name);
    if (choices === undefined) throw new Error(`Debian package "${name}" not found`);
    found.add(name);
    for (const choice of choices) {
      if (choice.length === 1) queue.push(...choice);
      else if (choice.length > 1) open.push(choice);
    }
  }
}

/** Returns a reducer that picks an alternative that is already included or excluded, defaulting to the first. */
function preferring(found: ReadonlySet<string>, without: ReadonlySet<string>) {
  const settled = (name: string): boolean => found.has(name) || without.has(name);
  return (first: string, second: string): string => (settled(second) && !settled(first) ? second : first);
}
