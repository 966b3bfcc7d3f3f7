/**
 * Models an nftables table in the `ip` family and renders changes to it as one transaction. Only changed elements and
 * chains are written, which keeps updates cheap and preserves the contents of dynamic sets.
 */
import { jsonEqual } from "@trireme/api";

/** A named set or map. */
export interface NftSet {
  readonly kind: "set" | "map";
  /** Type, flags and size. Must be identical for all sets with the same name. */
  readonly definition: string;
  /** Formatted as `key` for a set or `key : value` for a map. Excludes elements that rules add dynamically. */
  readonly elements: ReadonlySet<string>;
}

export interface NftChain {
  /** Type, hook and priority of a base chain. Must be identical for all chains with the same name. */
  readonly hook?: string;
  readonly rules: readonly string[];
}

export interface NftTable {
  readonly sets: ReadonlyMap<string, NftSet>;
  readonly chains: ReadonlyMap<string, NftChain>;
}

const EMPTY: NftTable = { sets: new Map(), chains: new Map() };

/** Returns the union of the tables. Pure. */
export function mergeTables(parts: Iterable<NftTable>): NftTable {
  const sets = new Map<string, NftSet & { readonly elements: Set<string> }>();
  const chains = new Map<string, NftChain>();
  for (const part of parts) {
    for (const [name, chain] of part.chains) chains.set(name, chain);
    for (const [name, set] of part.sets) {
      const known = sets.get(name);
      if (known === undefined) sets.set(name, { ...set, elements: new Set(set.elements) });
      else for (const element of set.elements) known.elements.add(element);
    }
  }
  return { sets, chains };
}

/**
 * A table assembled from parts, such as one per Service. Update cost is proportional to the changed parts. Parts may
 * share set elements but not chains. Only one part may add elements to interval sets.
 */
export class PartedTable {
  private parts: ReadonlyMap<string, NftTable> = new Map();
  /** Reference counts per set and element. */
  private readonly counts = new Map<string, Map<string, number>>();

  get table(): NftTable {
    return mergeTables(this.parts.values());
  }

  /** Replaces the parts. Returns the old and new table, restricted to the parts that changed. */
  update(parts: ReadonlyMap<string, NftTable>): { readonly before: NftTable; readonly after: NftTable } {
    const removed = [...this.parts].filter(([key, part]) => parts.get(key) !== part).map(([, part]) => part);
    const added = [...parts].filter(([key, part]) => this.parts.get(key) !== part).map(([, part]) => part);
    this.parts = parts;
    const touched = mergeTables([...removed, ...added]);
    const present = (): Map<string, NftSet> =>
      new Map(
        [...touched.sets].flatMap(([name, set]) => {
          const counts = this.counts.get(name);
          if (counts === undefined) return [];
          return [[name, { ...set, elements: new Set([...set.elements].filter((element) => counts.has(element))) }]];
        }),
      );
    const before = { sets: present(), chains: mergeTables(removed).chains };
    for (const part of added) this.count(part, 1);
    for (const part of removed) this.count(part, -1);
    return { before, after: { sets: present(), chains: mergeTables(added).chains } };
  }

  private count({ sets }: NftTable, change: 1 | -1): void {
    for (const [name, { elements }] of sets) {
      const counts = this.counts.get(name) ?? new Map<string, number>();
      this.counts.set(name, counts);
      // The entry for "" counts references to the set itself.
      for (const element of ["", ...elements]) {
        const count = (counts.get(element) ?? 0) + change;
        if (count === 0) counts.delete(element);
        else counts.set(element, count);
      }
      if (counts.size === 0) this.counts.delete(name);
    }
  }
}

/** Renders the transaction that replaces the table, regardless of its content. Pure. */
export function renderReplacement(name: string, table: NftTable): string {
  return `add table ip ${name}\ndelete table ip ${name}\nadd table ip ${name}\n${renderChanges(name, EMPTY, table)}`;
}

/** Renders the transaction that changes the table from `before` to `after`. Empty if they are equal. Pure. */
export function renderChanges(name: string, before: NftTable, after: NftTable): string {
  const newChains = [...after.chains].filter(([key]) => !before.chains.has(key));
  const oldChains = [...before.chains.keys()].filter((key) => !after.chains.has(key));
  const changed = [...after.chains].filter(
    ([key, { rules }]) => !jsonEqual(before.chains.get(key)?.rules ?? [], rules),
  );
  const newSets = [...after.sets].filter(([key]) => !before.sets.has(key));
  const oldSets = [...before.sets].filter(([key]) => !after.sets.has(key));
  const elements = [...after.sets].map(([key, set]) => elementChanges(key, before.sets.get(key), set));
  // Objects are created before the rules and elements that refer to them, and removed after those.
  const commands: readonly Command[] = [
    ...newSets.map(([key, { definition, kind }]): Command => [`add ${kind}`, key, `{ ${definition} }`]),
    ...newChains.map(([key, { hook }]): Command => ["add chain", key, hook === undefined ? "" : `{ ${hook}; }`]),
    ...elements.flatMap(({ removed }) => removed),
    ...[...changed.map(([key]) => key).filter((key) => before.chains.has(key)), ...oldChains].map((key): Command => [
      "flush chain",
      key,
      "",
    ]),
    ...changed.flatMap(([key, { rules }]) => rules.map((rule): Command => ["add rule", key, rule])),
    ...elements.flatMap(({ added }) => added),
    ...oldChains.map((key): Command => ["delete chain", key, ""]),
    ...oldSets.map(([key, { kind }]): Command => [`delete ${kind}`, key, ""]),
  ];
  return commands.map(([verb, key, text]) => `${verb} ip ${name} ${key}${text === "" ? "" : ` ${text}`}\n`).join("");
}

type Command = readonly [verb: string, key: string, text: string];

function elementChanges(
  key: string,
  before: NftSet | undefined,
  { definition, elements, kind }: NftSet,
): { readonly removed: Command[]; readonly added: Command[] } {
  const old = before?.elements ?? new Set<string>();
  const added = [...elements].filter((element) => !old.has(element));
  const removed = [...old].filter((element) => !elements.has(element));
  if (removed.length > 0 && definition.includes("interval")) {
    // The kernel merges intervals, so they cannot be deleted individually. Flush and refill the set.
    return { removed: [[`flush ${kind}`, key, ""]], added: elementCommand("add", key, [...elements]) };
  }
  const keys = removed.map((element) => element.split(" : ", 1)[0]!);
  return { removed: elementCommand("delete", key, keys), added: elementCommand("add", key, added) };
}

function elementCommand(verb: "add" | "delete", key: string, elements: readonly string[]): Command[] {
  return elements.length === 0 ? [] : [[`${verb} element`, key, `{ ${elements.join(", ")} }`]];
}
