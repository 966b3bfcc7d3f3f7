import type { SealingKey } from "@trireme/pki";

export type KeyName = Pick<SealingKey, "id" | "created">;

export interface RotationState {
  /** Id of the key that encrypts new values. */
  readonly writeKey: string;
  /** The keys of each server. */
  readonly rings: readonly (readonly KeyName[])[];
}

/** A rotation either begins with a new key or resumes with the key of an interrupted rotation. */
export type RotationPlan =
  | { readonly type: "begin"; readonly drop: readonly string[] }
  | { readonly type: "finish"; readonly key: string; readonly drop: readonly string[] };

/**
 * Decides whether to start a rotation or to finish an interrupted one, and which keys to remove at its end. Depends
 * only on the current keys, so repeated rotations converge: all servers have one key, which encrypts all values.
 *
 * A key that is newer than the write key was distributed but never activated: the rotation continues with it. If the
 * write key is the newest and older keys exist, only their removal is missing. Unencrypted values do not indicate an
 * interrupted rotation.
 */
export function decideRotation(state: RotationState): RotationPlan {
  const all = new Map(state.rings.flat().map((key) => [key.id, key]));
  const others = (kept: string): string[] => [...all.keys()].filter((id) => id !== kept).toSorted();
  const writeKey = all.get(state.writeKey);
  const newer = [...all.values()]
    .filter((key) => key.id !== state.writeKey && (writeKey === undefined || key.created > writeKey.created))
    .toSorted(byAge)
    .at(-1);
  if (newer !== undefined) return { type: "finish", key: newer.id, drop: others(newer.id) };
  const isEverywhere = state.rings.every((ring) => ring.some((key) => key.id === state.writeKey));
  if (all.size > 1 || !isEverywhere) return { type: "finish", key: state.writeKey, drop: others(state.writeKey) };
  return { type: "begin", drop: [...all.keys()] };
}

function byAge(a: KeyName, b: KeyName): number {
  return a.created === b.created ? (a.id < b.id ? -1 : 1) : a.created < b.created ? -1 : 1;
}
