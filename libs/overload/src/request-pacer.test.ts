import { expect, it } from "vitest";
import { RequestPacer } from "./request-pacer.ts";

it("limits the steps of a user per turn, and runs the others in order", async () => {
  const turns: (() => void)[] = [];
  const pacer = new RequestPacer((run) => void turns.push(run));
  const written: string[] = [];
  const write = async (name: string, label: string): Promise<void> => {
    await pacer.turn({ key: name, level: "others", user: name, isAnonymous: false });
    written.push(label);
  };
  const next = async (): Promise<string[]> => {
    await new Promise((resolve) => setImmediate(resolve));
    turns.shift()?.();
    return written.splice(0);
  };
  const all = [...Array.from({ length: 40 }, (_, i) => write("busy", `b${i}`)), write("jane", "j")];
  expect(await next()).toEqual([...Array.from({ length: 16 }, (_, i) => `b${i}`), "j"]);
  expect(await next()).toEqual(Array.from({ length: 16 }, (_, i) => `b${i + 16}`));
  expect(await next()).toEqual(Array.from({ length: 8 }, (_, i) => `b${i + 32}`));
  await Promise.all(all);
  // Nothing is waiting, so the next step runs immediately.
  await next();
  expect(turns).toEqual([]);
  await write("busy", "again");
  expect([written, turns.length]).toEqual([["again"], 1]);
});
