import { expect, it } from "vitest";
import { cutOver } from "./cutover.ts";

/** Returns the steps of a move in which those in `failing` throw. */
async function stepsOf(failing: readonly string[], sharesFiles = false): Promise<string> {
  const log: string[] = [];
  const step = (name: string) => async (): Promise<void> => {
    log.push(name);
    if (failing.includes(name)) throw new Error(name);
    if (failing.includes(`signal in ${name}`)) process.listeners("SIGINT").at(-1)!("SIGINT");
  };
  await cutOver({
    stopOld: step("stop"),
    startOld: step("start"),
    copy: step("copy"),
    mark: (state) => step(state ?? "unmarked")(),
    release: () => step("release")().then(() => step("follow")),
    withdraw: step("withdraw"),
    note() {},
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

it("never runs both sides on the same files", async () => {
  expect(await stepsOf(["follow", "withdraw"], true)).toBe(`${RELEASED} withdraw error`);
});
