import { tryParseJson } from "./json/json.ts";
import { isRecord } from "./json/own-value.ts";

/** Exit code used by a store that has been removed from the cluster. The supervisor must not restart it. */
export const EXIT_REMOVED = 3;

/** The file in the store's folder that has a {@link StoreDamage}, from the detection until the member votes again. */
export const STORE_DAMAGE_FILE = "damaged.json";

const STATES = ["Replacing", "CatchingUp", "NoLeader", "Refused", "LimitReached"] as const;
const MAX_TEXT_LENGTH = 500;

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
  readonly state: (typeof STATES)[number];
  /** With `Refused`, the leader's error. */
  readonly refusal?: string;
}

/**
 * Parses {@link STORE_DAMAGE_FILE}. A malformed record may have been final, so it counts as one. Each text becomes one
 * line, since root prints it beside its own advice.
 */
export function parseStoreDamage(text: string): StoreDamage {
  const record = tryParseJson(text);
  const { cause, isFinal, refusal, state: named } = isRecord(record) ? record : {};
  const state = STATES.find((one) => one === named);
  if (typeof cause !== "string" || state === undefined)
    return { cause: `${STORE_DAMAGE_FILE} is unreadable`, isFinal: true, state: "Replacing" };
  const line = (value: string): string => value.slice(0, MAX_TEXT_LENGTH).replaceAll(/\p{C}/gu, " ");
  const optional = typeof refusal === "string" && { refusal: line(refusal) };
  return { cause: line(cause), isFinal: isFinal === true, state, ...optional };
}

/** The file in a server's data directory that has the times of the latest replacements of its member. */
export const REPLACEMENTS_FILE = "member/replacements";
