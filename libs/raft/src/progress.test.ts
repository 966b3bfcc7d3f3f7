import { describe, expect, it } from "vitest";
import { Progress } from "./progress.ts";

const BOUNDS = { messages: 3, bytes: 100 };

/** Returns a follower's progress in the `replicate` state, with match index 5 and two appends in flight. */
function replicating(): Progress {
  const progress = new Progress(1, BOUNDS);
  progress.maybeUpdate(5);
  progress.becomeReplicate();
  progress.sentAppend(1, 10, 5);
  progress.sentAppend(2, 10, 7);
  return progress;
}

describe("Progress", () => {
  it("ignores a reordered rejection of acknowledged entries", () => {
    const progress = replicating();
    expect([progress.next, progress.maybeDecrement(5, 2), progress.next]).toEqual([9, false, 9]);
    expect([progress.maybeDecrement(7, 5), progress.next, progress.sentCommit]).toEqual([true, 6, 5]);
  });

  it("ignores the rejection of an earlier probe", () => {
    const progress = new Progress(10, BOUNDS);
    progress.sentAppend(1, 10, 3);
    expect([progress.maybeDecrement(4, 1), progress.next, progress.paused]).toEqual([false, 10, true]);
    expect([progress.maybeDecrement(9, 6), progress.next, progress.paused]).toEqual([true, 7, false]);
    // The hint never lowers `next` below `match + 1`.
    progress.maybeUpdate(4);
    expect([progress.maybeDecrement(6, 0), progress.next]).toEqual([true, 5]);
  });

  it("resends the commit index after a probe, since messages may have been lost", () => {
    const progress = replicating();
    progress.becomeProbe();
    expect([progress.next, progress.sentCommit]).toEqual([6, 5]);
  });

  it("limits messages and bytes in flight until they are acknowledged", () => {
    const progress = replicating();
    expect(progress.windowFull).toBe(false);
    progress.sentAppend(1, 10, 7);
    expect(progress.windowFull).toBe(true);
    progress.free(6);
    expect([progress.windowFull, progress.isPaused]).toEqual([false, false]);
    progress.sentAppend(1, 90, 7);
    expect([progress.windowFull, progress.isPaused]).toEqual([true, true]);
  });
});
