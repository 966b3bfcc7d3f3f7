/** What a command does and says when it is interrupted. The signal then ends the process as usual. */
import { errorFrom, untilAborted } from "@trireme/base";
import { printable } from "./colour.ts";

/** A terminal that is closed, or an SSH session that drops, sends SIGHUP. */
export const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;

/** How long Ctrl-C waits for the cluster's decision. A second one ends the process at once. */
const CANCEL_MS = 10_000;

/** Asks the cluster to cancel. Resolves with the outcome in words, or with undefined if it is too late. */
type Cancel = () => Promise<string | undefined>;

interface Scope {
  readonly state?: string;
  readonly cancel?: Cancel | undefined;
  readonly cleanUp?: () => unknown;
}

const scopes = new Set<Scope>();
let ending: Promise<void> | undefined;

function enter(scope: Scope): Disposable {
  if (scopes.size === 0) for (const signal of SIGNALS) process.prependListener(signal, handle);
  scopes.add(scope);
  return {
    [Symbol.dispose]() {
      if (scopes.delete(scope) && scopes.size === 0) for (const signal of SIGNALS) process.off(signal, handle);
    },
  };
}

function handle(signal: NodeJS.Signals): void {
  const entered = [...scopes];
  scopes.clear();
  for (const one of SIGNALS) process.off(one, handle);
  ending = end(signal, entered);
}

/** A command with a listener of its own, such as a move from Docker, reports and ends by itself. */
async function end(signal: NodeJS.Signals, entered: readonly Scope[]): Promise<void> {
  const hasListener = process.listenerCount(signal) > 0;
  const innermost = hasListener ? undefined : entered.findLast(({ state }) => state !== undefined);
  if (innermost !== undefined) {
    surviveLostOutput();
    process.stderr.write(`\ninterrupted: ${printable(await outcomeOf(signal, innermost))}\n`);
  }
  await Promise.allSettled(entered.map(async ({ cleanUp }) => cleanUp?.()));
  if (!hasListener) process.kill(process.pid, signal);
}

/** Only a person cancels. A request outlasts a lost terminal, and a job that is ended. */
async function outcomeOf(signal: NodeJS.Signals, { cancel, state = "" }: Scope): Promise<string> {
  if (cancel === undefined || signal !== "SIGINT") return state;
  try {
    return (await untilAborted(cancel(), AbortSignal.timeout(CANCEL_MS))) ?? state;
  } catch (thrown) {
    return `the cluster has not confirmed a cancellation (${errorFrom(thrown).message}), so assume that ${state}`;
  }
}

/** Runs `cleanUp`, and waits for it, if the process is interrupted before the result is disposed. */
export function onInterrupt(cleanUp: () => unknown): Disposable {
  return enter({ cleanUp });
}

/** Prints `state` if the process is interrupted before the result is disposed. Only the innermost state is printed. */
export function announceOnInterrupt(state: string): Disposable {
  return enter({ state });
}

/** Like {@link announceOnInterrupt} during `work`, but Ctrl-C first tries to `cancel` it. */
export async function interruptible<T>(state: string, work: () => Promise<T>, cancel?: Cancel): Promise<T> {
  using _scope = enter({ state, cancel });
  try {
    await interruptHandled();
    return await work();
  } finally {
    await interruptHandled();
  }
}

/** Resolves unless an interrupt ends the process. Until then, no request may start, and no failure be reported. */
export async function interruptHandled(): Promise<void> {
  await ending;
}

/** Keeps a failed write to stdout or stderr from ending a clean-up. Every write fails once the terminal is gone. */
export function surviveLostOutput(): void {
  for (const stream of [process.stdout, process.stderr]) stream.removeAllListeners("error").on("error", () => {});
}
