import { TriremeError } from "@trireme/base";
import { expect, it } from "vitest";
import { cutOver } from "./cutover.ts";

/** Returns the steps of a move in which those in `failing` throw. */
async function stepsOf(failing: readonly string[], sharesFiles = false, notes: string[] = []): Promise<string> {
  const log: string[] = [];
  const step = (name: string) => async (): Promise<void> => {
    log.push(name);
    if (failing.includes(name)) throw new Error(name);
    if (failing.includes(`signal in ${name}`)) process.listeners("SIGINT").at(-1)!("SIGINT");
  };
  await cutOver({
    async checkLock() {
      const isPast = (event: string) => ["", ...log].some((name) => failing.includes(`${event} after ${name}`.trim()));
      if (isPast("takeover")) throw new TriremeError("Conflict", "taken over");
      if (isPast("outage")) throw new TriremeError("ServiceUnavailable", "unreachable");
    },
    stopOld: step("stop"),
    startOld: step("start"),
    copy: step("copy"),
    mark: (state) => step(state ?? "unmarked")(),
    release: () => step("release")().then(() => step("follow")),
    withdraw: step("withdraw"),
    note: (text) => notes.push(text),
    sharesFiles,
  }).catch(step("error"));
  return log.join(" ");
}

const RELEASED = "copying stop copy unconfirmed release follow";

it.each([
  [[], `${RELEASED} unmarked`],
  [["stop"], "copying stop start error"],
  [["signal in stop"], "copying stop start error"],
  [["copy"], "copying stop copy start error"],
  [["release"], "copying stop copy unconfirmed release withdraw copying start error"],
  [["signal in follow"], `${RELEASED} withdraw copying start error`],
  [["follow", "withdraw"], `${RELEASED} withdraw start error`],
])("lets an apply replace a copy only while no release uses it: %j", async (failing, steps) => {
  expect(await stepsOf(failing)).toBe(steps);
});

it.each([
  [["takeover after"], "error"],
  [["takeover after copy"], "copying stop copy error"],
  [["takeover after stop"], "copying stop error"],
  [["takeover after copy", "copy"], "copying stop copy error"],
  [["takeover after release", "follow"], `${RELEASED} error`],
  [["takeover after follow"], `${RELEASED} error`],
])("leaves the site to a command that has taken the lock over: %j", async (failing, steps) => {
  expect(await stepsOf(failing)).toBe(steps);
});

it("calls an interrupted move no failure", async () => {
  const notes: string[] = [];
  await stepsOf(["signal in follow"], false, notes);
  expect(notes[0]).toBe("the move was interrupted; returning to the Docker containers");
});

it("only starts the old site while it cannot confirm the lock", async () => {
  expect(await stepsOf(["outage after release", "follow"])).toBe(`${RELEASED} start error`);
});

it("never runs both sides on the same files", async () => {
  expect(await stepsOf(["follow", "withdraw"], true)).toBe(`${RELEASED} withdraw error`);
});
