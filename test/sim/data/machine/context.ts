import { AsyncLocalStorage } from "node:async_hooks";
import { type Clock, type Prng, assert } from "@trireme/base";
import type { VirtualTime } from "@trireme/simulator";
import type { Counted } from "../matrix.ts";
import type { Process } from "./machine.ts";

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
export const running = new AsyncLocalStorage<Process | undefined>();

export function currentProcess(): Process {
  const process = running.getStore();
  assert(process?.isAlive === true, "only a running process has access to a machine");
  return process;
}

interface Timer {
  cancel: () => void;
}

const clear = (timer: Timer | undefined): void => timer?.cancel();

/** Gives the global clocks and timers to the running process, so that they show its time and end with it. */
export function virtualizeGlobals(time: VirtualTime): void {
  const clock = (): Clock => running.getStore() ?? time;
  const setTimeout = (callback: () => void, ms: number): Timer => ({ cancel: clock().after(ms, callback) });
  const setInterval = (callback: () => void, ms: number): Timer => {
    const timer = setTimeout(function fire() {
      timer.cancel = clock().after(ms, fire);
      callback();
    }, ms);
    return timer;
  };
  Object.assign(globalThis, { setTimeout, setInterval, clearTimeout: clear, clearInterval: clear });
  Date.now = () => clock().now();
  performance.now = () => clock().monotonic();
}

/** Stands for a function that the agent imports, and that no scenario reaches. */
export function notSimulated(...args: unknown[]): never {
  const error = new Error(`a call with these arguments is not simulated: ${JSON.stringify(args)}`);
  // The caller may catch the error.
  currentProcess().machine.context.time.fail(error);
  throw error;
}
