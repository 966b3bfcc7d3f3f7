import { TriremeError } from "@trireme/base";

const MAX_MAPS = 1000;
/** The keys for which V8 may allocate an array of that length. It keeps larger ones in a hash table. */
const ARRAY_INDEX = /^[1-9]\d{1,3}$/;

/**
 * Bounds the maps of a request that have numeric keys. Each copy of `{"1023":1}` takes 12 KiB, so one request of 500 KB
 * could fill a server's heap. Throws RequestEntityTooLarge.
 */
export class NumericMaps {
  private readonly maps = new Set<object>();

  /** Counts a map that has, or is about to get, a key. */
  add(map: object, key: string): void {
    if (!ARRAY_INDEX.test(key) || this.maps.add(map).size <= MAX_MAPS) return;
    const cause = `the request has more than ${MAX_MAPS} maps with a number from 10 to 9999 as a key`;
    throw new TriremeError("RequestEntityTooLarge", `${cause}; split the object, or start these keys with a letter`);
  }

  /** Counts the maps within a JSON value of any depth. */
  addAll(value: unknown): void {
    for (const left = [value]; left.length > 0;) {
      const item = left.pop();
      if (Array.isArray(item)) for (const one of item) left.push(one);
      else if (typeof item === "object" && item !== null) {
        for (const [key, one] of Object.entries(item)) {
          this.add(item, key);
          left.push(one);
        }
      }
    }
  }
}
