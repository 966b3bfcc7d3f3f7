import type { PersistentVolume } from "@trireme/api";
import { TriremeError, errorFrom, reasonOf } from "@trireme/base";

export const claimOf = ({ spec }: PersistentVolume): string => spec.claimRef?.name ?? "";

/** A failure that is due to some claims, so that the node can still save the others. */
export class VolumeError extends TriremeError {
  readonly claims: readonly string[];

  constructor(claims: readonly string[], cause: unknown) {
    const { code, message } = errorFrom(cause);
    super(code, message, { cause, reason: reasonOf(cause) });
    this.claims = claims;
  }
}

/** Attributes the failure of `work` to a volume, unless it is attributed already. */
export function blaming<T>(volume: PersistentVolume, work: Promise<T>): Promise<T> {
  return work.catch((error: unknown) => {
    throw error instanceof VolumeError ? error : new VolumeError([claimOf(volume)], error);
  });
}
