import { Semaphore, TriremeError } from "@trireme/base";
import type { PodPauses } from "../../../../services/node-agent/src/runtime/pod-pauses.ts";
import type { Process } from "../machine/machine.ts";

/** A model of the freezer. A pause ends at its limit even if the agent is frozen, and at once if the agent dies. */
export function createPauses(agent: Process): PodPauses {
  const { machine } = agent;
  const queue = new Semaphore(1);
  let abort = new AbortController();
  const pause: PodPauses["during"] = async (uids, limitMs, work, onEnd) => {
    // Like busy programs, the pods write just before and just after the pause.
    const wake = (): void => uids.forEach((uid) => machine.containerIn(uid)?.wake?.());
    await agent.work(1, 500);
    wake();
    await agent.work(1, 1);
    const began = agent.monotonic();
    const frozen = { uids, by: agent };
    const late = new TriremeError("Timeout", "the pause has reached its limit");
    const thaw = (): void => {
      if (machine.frozen === frozen) machine.frozen = undefined;
      wake();
    };
    abort = new AbortController();
    abort.signal.addEventListener("abort", thaw);
    machine.frozen = frozen;
    const timers = [machine.context.time.after(limitMs, thaw), agent.after(limitMs, () => abort.abort(late))];
    try {
      await agent.work(2, 20);
      await work(abort.signal);
      if (machine.frozen !== frozen) throw late;
    } catch (error) {
      throw abort.signal.aborted ? abort.signal.reason : error;
    } finally {
      for (const cancel of timers) cancel();
      abort.abort(late);
      onEnd(Math.min(limitMs, agent.monotonic() - began));
    }
  };
  const pauses: Omit<PodPauses, "probe"> = {
    thawAll() {},
    processesOf: () => new Set(),
    interrupt(uid) {
      if (machine.isFrozen(uid)) abort.abort(new TriremeError("Conflict", "a pod was deleted while it was paused"));
    },
    async untilRunning(uid) {
      while (machine.isFrozen(uid)) await agent.work(20, 50);
    },
    during(uids, limitMs, work, onEnd) {
      const populated = uids.filter((uid) => machine.containerIn(uid));
      if (populated.length === 0) return work(new AbortController().signal);
      return queue.run(() => pause(populated, limitMs, work, onEnd));
    },
  };
  return pauses as PodPauses;
}
