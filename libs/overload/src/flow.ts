/** Each priority level has seats of its own, as in API Priority and Fairness. Tenants are `others`. */
export type PriorityLevel = "system" | "controllers" | "nodes" | "others";

/** The classification of a request by its authenticated user. */
export interface Flow {
  /** Requests with the same key share the limits of one user. */
  readonly key: string;
  readonly level: PriorityLevel;
  /** The user's name, for error messages. */
  readonly user: string;
  readonly isAnonymous: boolean;
}
