import { unshared } from "@trireme/base";
import type { KeyValue } from "./types.ts";

/** One version of a key. A key's versions form a linked list, newest first. */
export interface Version extends KeyValue {
  /** Mutable so that {@link keepLongTerm} can replace it with a copy. */
  value: Uint8Array;
  /** Position of the write within its transaction. */
  readonly sub: number;
  prev: Version | undefined;
}

export function isTombstone(version: Version): boolean {
  return version.version === 0;
}

/** The newest version at or before `revision`, including deletions. */
export function versionAt(head: Version | undefined, revision: number): Version | undefined {
  let version = head;
  while (version !== undefined && version.modRevision > revision) version = version.prev;
  return version;
}

/**
 * Copies the value out of its shared block. Called for versions that survive a compaction, so that the block can be
 * garbage collected.
 */
export function keepLongTerm(version: Version): void {
  version.value = unshared(version.value);
}
