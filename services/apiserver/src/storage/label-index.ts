import type { StoredEvent, StoredObject } from "../request/stored-object.ts";

/** Returns the value of one label of an object. */
export type LabelOf = (state: StoredObject) => string | undefined;

/** The paths of the objects below a prefix, by the value of one label. It holds no object. */
export class LabelIndex {
  /** The index includes the changes up to this revision. */
  revision: number;
  private readonly prefix: string;
  private readonly paths = new Map<string, Set<string>>();

  constructor(prefix: string, labelOf: LabelOf, states: Iterable<StoredObject>, revision: number) {
    this.prefix = prefix;
    this.revision = revision;
    for (const state of states) this.add(state.path, labelOf(state));
  }

  /** The number of different values. */
  get size(): number {
    return this.paths.size;
  }

  apply({ revision, path, previous, current }: StoredEvent, labelOf: LabelOf): void {
    this.revision = revision;
    if (!path.startsWith(this.prefix)) return;
    if (previous !== undefined) this.remove(path, labelOf(previous));
    if (current !== undefined) this.add(path, labelOf(current));
  }

  /** Returns the paths in order. */
  find(values: readonly string[]): string[] {
    return [...new Set(values)].flatMap((value) => [...(this.paths.get(value) ?? [])]).sort();
  }

  private add(path: string, value: string | undefined): void {
    if (value !== undefined) this.paths.set(value, (this.paths.get(value) ?? new Set<string>()).add(path));
  }

  private remove(path: string, value: string | undefined): void {
    if (value === undefined) return;
    const paths = this.paths.get(value)!;
    if (paths.delete(path) && paths.size === 0) this.paths.delete(value);
  }
}
