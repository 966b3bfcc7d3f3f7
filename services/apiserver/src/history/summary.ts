import { fnv1a } from "@trireme/base";
import { qualifiedResource } from "@trireme/history";
import type { Row } from "./records.ts";

/** With two bits for each of a segment's 256 ids and 256 names, one lookup in 20 is a false positive. */
const BITS = 4096;

/** Summarizes the rows of a segment, so that searches can skip it without reading it. */
export class Summary {
  /** The qualified resources of the rows' objects. Empty for events, whose authors can invent any number of them. */
  readonly resources = new Set<string>();
  /** A Bloom filter of ids, names, resources and commands. */
  private readonly bits = new Uint8Array(BITS / 8);

  add({ entry }: Row): void {
    const resource = qualifiedResource(entry.object);
    if (entry.type === "change") this.resources.add(resource);
    for (const key of [entry.id, entry.object.name, resource, ...commandKeys(entry)]) {
      for (const bit of bitsOf(key)) this.bits[bit >> 3]! |= 1 << (bit & 7);
    }
  }

  /** Whether a row may have this id, name, qualified resource or command. */
  mayHave(key: string): boolean {
    return bitsOf(key).every((bit) => (this.bits[bit >> 3]! & (1 << (bit & 7))) !== 0);
  }
}

/** Returns the values of the query parameter `command` that match an entry. */
export function commandKeys(entry: Row["entry"]): string[] {
  return entry.type === "change" ? [entry.command?.id ?? [], entry.release ?? []].flat() : [];
}

/** Returns two parts of the key's FNV-1a hash. */
function bitsOf(key: string): readonly number[] {
  const hash = fnv1a(key);
  return [hash % BITS, (hash >>> 16) % BITS];
}
