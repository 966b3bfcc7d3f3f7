/** Background work that runs as long as the apiserver. */
export interface Task {
  start(): Promise<void> | void;
  stop(): Promise<void> | void;
}

/** Creates a Task from a start function that returns its stop function. */
export function startable(start: () => () => void): Task {
  let stop: (() => void) | undefined;
  return {
    start: () => {
      stop = start();
    },
    stop: () => stop?.(),
  };
}
