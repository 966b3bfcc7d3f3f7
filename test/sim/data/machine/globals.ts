/** Connects code that takes no clock or disk to the process that runs it. */
import { type Clock, assert } from "@trireme/base";
import type { VirtualTime } from "@trireme/simulator";
import { running } from "./context.ts";
import type { Process } from "./machine.ts";

class ProcessEnded extends Error {}

// Nothing of a killed process goes on, so its last failed access may be in a promise that nothing awaits.
process.on("unhandledRejection", (error) => {
  if (!(error instanceof ProcessEnded)) throw error;
});

export function currentProcess(): Process {
  const process = running.getStore();
  assert(process !== undefined, "only a process has access to a machine");
  // A fault can strike between two microtasks of a process. Its next access then fails, and so has no effect.
  if (!process.isAlive) throw new ProcessEnded("the process has ended");
  return process as Process;
}

interface Timer {
  cancel: () => void;
  unref(): Timer;
}

const clear = (timer: Timer | undefined): void => timer?.cancel();

/** Gives the global clocks and timers to the running process, so that they show its time and end with it. */
export function virtualizeGlobals(time: VirtualTime): void {
  const clock = (): Clock => running.getStore() ?? time;
  const setTimeout = (callback: () => void, ms: number): Timer => {
    const timer: Timer = { cancel: clock().after(ms, callback), unref: () => timer };
    return timer;
  };
  const setInterval = (callback: () => void, ms: number): Timer => {
    const timer = setTimeout(function fire() {
      timer.cancel = clock().after(ms, fire);
      callback();
    }, ms);
    return timer;
  };
  Object.assign(globalThis, { setTimeout, setInterval, clearTimeout: clear, clearInterval: clear });
  AbortSignal.timeout = (ms) => {
    const abort = new AbortController();
    clock().after(ms, () => abort.abort(new DOMException("the time is up", "TimeoutError")));
    return abort.signal;
  };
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
