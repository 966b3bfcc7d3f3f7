/** The result of a rotation of the key that encrypts Secrets. */
export interface RotationReport {
  /** The active write key. */
  readonly key: string;
  /** Whether the rotation continued an interrupted one. */
  readonly resumed: boolean;
  /** Number of re-encrypted values. */
  readonly rewritten: number;
  /** IDs of the keys that were removed. */
  readonly dropped: readonly string[];
  /** Addresses of servers that still have the old keys. Repeat the rotation to remove them. */
  readonly stillHeldBy: readonly string[];
}

/** The encryption state of a cluster. */
export interface SealingReport {
  readonly writer: string;
  readonly servers: readonly { readonly address: string; readonly keys: readonly string[]; readonly error?: string }[];
  /** Number of values per key id; `""` for unencrypted ones. */
  readonly values: Readonly<Record<string, number>>;
}

/** The result of a rotation of the key that signs ServiceAccount tokens. */
export interface TokenKeyRotation {
  /** Id of the signing key. */
  readonly key: string;
  /** Whether the rotation continued an interrupted one. */
  readonly resumed: boolean;
  /** Ids of the non-signing keys that are still accepted for token verification. */
  readonly counting: readonly string[];
  /** Addresses of servers that still sign with an older key. Repeat the rotation to update them. */
  readonly behind: readonly string[];
}
