import type { Host } from "./host.ts";

/** A scheduled callback. */
export interface SimEvent {
  at: number;
  readonly sequence: number;
  /** The machine on which the callback runs. Undefined for clients and fault injection. */
  readonly host: Host | undefined;
  readonly incarnation: number;
  readonly act: () => void;
  /** Whether the event fires even while the process is paused. */
  readonly kernel: boolean;
  /** False once the event has run or been cancelled. */
  live: boolean;
}
