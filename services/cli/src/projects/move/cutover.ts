/** The order of the steps that hand a site from Docker to the cluster, and back after a failure. */
import { errorFrom, hasCode } from "@trireme/base";
import { CliError, cliError, hasProblems } from "../../shared/errors/problem.ts";
import { SIGNALS, surviveLostOutput } from "../../shared/interrupt.ts";

export interface Cutover {
  /** Throws Conflict if another command has taken the move over. No step follows, not even the return to Docker. */
  checkLock(): Promise<void>;
  stopOld(): Promise<void>;
  startOld(): Promise<void>;
  copy(): Promise<void>;
  /** Sets `MOVE_STATE` on the claims that are copied. */
  mark(state: "copying" | "unconfirmed" | null): Promise<void>;
  /** Requests the release. Returns a function that waits for its success. */
  release(): Promise<() => Promise<void>>;
  /** Removes the pods and ports of the release, and keeps its volumes. */
  withdraw(): Promise<void>;
  note(text: string): void;
  /** Whether both sides write to the same files, so that they must never run at once. */
  readonly sharesFiles: boolean;
}

const interruption = (): CliError => cliError("interrupted", "the move was interrupted");

/** Keeps signals and a lost terminal from ending the process. After a signal, `race` throws without waiting for its work. */
export function deferSignals() {
  const { promise, resolve } = Promise.withResolvers<void>();
  let isInterrupted = false;
  const interrupt = (): void => {
    isInterrupted = true;
    resolve();
  };
  surviveLostOutput();
  for (const signal of SIGNALS) process.on(signal, interrupt);
  return {
    isInterrupted: (): boolean => isInterrupted,
    async race(work: () => Promise<void>): Promise<void> {
      if (!isInterrupted) await Promise.race([promise, work()]);
      if (isInterrupted) throw interruption();
    },
    [Symbol.dispose]: () => SIGNALS.forEach((signal) => process.off(signal, interrupt)),
  };
}

export async function cutOver(steps: Cutover): Promise<void> {
  await steps.checkLock();
  await steps.mark("copying");
  using signals = deferSignals();
  let mayBeReleased = false;
  try {
    await steps.stopOld();
    await steps.checkLock();
    await signals.race(() => steps.copy());
    await steps.checkLock();
    mayBeReleased = true;
    await steps.mark("unconfirmed");
    await signals.race(await steps.release());
  } catch (thrown) {
    // The old site also returns if the cluster is unreachable.
    await steps.checkLock().catch((error: unknown) => {
      if (hasCode(error, "Conflict")) throw error;
    });
    const isInterrupted = signals.isInterrupted();
    steps.note(`the move ${isInterrupted ? "was interrupted" : "has failed"}; returning to the Docker containers`);
    const isAlone = !mayBeReleased || (await withdraw(steps));
    if (isAlone || !steps.sharesFiles) await startOld(steps);
    // Ctrl-C also ends the programs that a step runs, whose failure is then no cause.
    if (isInterrupted) throw interruption();
    // The outcome of the release, such as "it stays in place", no longer holds.
    throw hasProblems(thrown) ? new CliError(thrown.problems, { cause: thrown }) : thrown;
  }
  await steps.checkLock();
  await steps.mark(null);
}

/** Returns whether the release is known to be gone. Only then may a later apply replace its data. */
async function withdraw(steps: Cutover): Promise<boolean> {
  try {
    await steps.checkLock();
    await steps.withdraw();
    await steps.mark("copying");
    steps.note("the next `tri up` copies again; until then, `tri volume export` saves what the new services wrote");
    return true;
  } catch (thrown) {
    const fix = "run `tri down`, then `docker compose start`";
    steps.note(`warning: the new services may still run (${errorFrom(thrown).message}); ${fix}`);
    return false;
  }
}

async function startOld(steps: Cutover): Promise<void> {
  try {
    await steps.startOld();
    steps.note("the Docker containers run again");
  } catch (thrown) {
    steps.note(`warning: the site is down (${errorFrom(thrown).message}); run \`docker compose start\` on its machine`);
  }
}
