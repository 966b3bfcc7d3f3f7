/** A terminal that is closed, or an SSH session that drops, sends SIGHUP. */
export const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/** Runs `action` if the process is interrupted before the result is disposed. The signal then has its usual effect. */
export function onInterrupt(action: () => void): Disposable {
  const handle = (signal: NodeJS.Signals): void => {
    action();
    if (process.listenerCount(signal) === 0) process.kill(process.pid, signal);
  };
  for (const signal of SIGNALS) process.prependOnceListener(signal, handle);
  return { [Symbol.dispose]: () => SIGNALS.forEach((signal) => process.off(signal, handle)) };
}

/** Keeps a failed write to stdout or stderr from ending a clean-up. Every write fails once the terminal is gone. */
export function surviveLostOutput(): void {
  for (const stream of [process.stdout, process.stderr]) stream.removeAllListeners("error").on("error", () => {});
}
