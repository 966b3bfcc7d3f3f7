import { BoundedMap } from "@trireme/base";

/** Entries with longer keys are not cached. Keys contain pod fields, which can be a megabyte long. */
const MAX_KEY_LENGTH = 64 * 1024;

/** A bounded cache that evicts the least recently used entry. */
export class LruCache<V extends object> {
  private readonly entries: BoundedMap<string, V>;

  constructor(capacity: number) {
    this.entries = new BoundedMap(capacity);
  }

  /** Returns the entry, calling `create` if there is none. */
  get(key: string, create: () => V): V {
    if (key.length > MAX_KEY_LENGTH) return create();
    const value = this.entries.get(key) ?? create();
    this.entries.set(key, value);
    return value;
  }

  values(): Iterable<V> {
    return this.entries.values();
  }
}
