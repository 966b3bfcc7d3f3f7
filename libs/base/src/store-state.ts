/** Exit code used by a store that has been removed from the cluster. The supervisor must not restart it. */
export const EXIT_REMOVED = 3;

/** The file in the store's folder that has a {@link StoreDamage}, from the detection until the member votes again. */
export const STORE_DAMAGE_FILE = "damaged.json";

/** The damage of a store, and the state of its replacement. */
export interface StoreDamage {
  /** What is wrong with the files, for people. */
  readonly cause: string;
  /** Set if the files must not be used even if they can be read. */
  readonly isFinal?: boolean;
  /**
   * `Replacing` and `CatchingUp` need no person. `NoLeader`: no other member leads. `Refused`: the leader has returned
   * an error. `LimitReached`: the member was replaced too often.
   */
  readonly state: "Replacing" | "CatchingUp" | "NoLeader" | "Refused" | "LimitReached";
  /** With `Refused`, the leader's error. */
  readonly refusal?: string;
}

/** The file in a server's data directory that has the times of the latest replacements of its member. */
export const REPLACEMENTS_FILE = "member/replacements";
