import { AsyncLocalStorage } from "node:async_hooks";
import type { Prng } from "@trireme/base";
import type { VirtualProcess, VirtualTime } from "@trireme/simulator";
import type { Counted } from "../matrix.ts";

/** The surroundings that all parts of one seed share. */
export interface Context {
  readonly time: VirtualTime;
  readonly prng: Prng;
  /** Adds a line to the timeline. */
  readonly note: (line: string) => void;
  readonly count: (what: Counted) => void;
  /** Reports a step of an operation, after which a fault may strike. */
  readonly step: () => void;
}

/** The process of a machine whose code is running. Undefined for the control plane and the users. */
export const running = new AsyncLocalStorage<VirtualProcess | undefined>();
