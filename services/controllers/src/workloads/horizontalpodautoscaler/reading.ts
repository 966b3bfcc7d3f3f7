import type { Demand } from "@trireme/bus";

export interface Sample {
  /** Name of the described object. Empty for external metrics. */
  readonly name: string;
  readonly milli: number;
}

/** The values of one metric. `incomplete` is the reason why they may be too low. A metric of requests has `demand`. */
export type Reading =
  | { readonly samples: readonly Sample[]; readonly incomplete?: string; readonly demand?: Demand }
  | { readonly error: string };
