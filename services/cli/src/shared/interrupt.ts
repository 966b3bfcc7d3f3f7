const SIGNALS = ["SIGINT", "SIGTERM"] as const;

/** Runs `action` if the process is interrupted before the result is disposed. The signal then has its usual effect. */
export function onInterrupt(action: () => void): Disposable {
  const handle = (signal: NodeJS.Signals): void => {
    action();
    if (process.listenerCount(signal) === 0) process.kill(process.pid, signal);
  };
  for (const signal of SIGNALS) process.prependOnceListener(signal, handle);
  return { [Symbol.dispose]: () => SIGNALS.forEach((signal) => process.off(signal, handle)) };
}
