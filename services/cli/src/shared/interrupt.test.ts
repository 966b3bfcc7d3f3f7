import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { announceOnInterrupt, interruptible, onInterrupt } from "./interrupt.ts";

let log: string[];

beforeEach(() => {
  log = [];
  vi.spyOn(process, "kill").mockImplementation((_, signal) => Boolean(log.push(`kill ${signal}`)) as true);
  vi.spyOn(process.stderr, "write").mockImplementation((text) => Boolean(log.push(String(text).trim())));
});

afterEach(() => vi.restoreAllMocks());

async function interrupt(signal: NodeJS.Signals, cancel?: () => Promise<string | undefined>): Promise<string[]> {
  using _outer = announceOnInterrupt("nothing is released");
  using _cleanUp = onInterrupt(async () => log.push(await Promise.resolve("clean up")));
  const work = async (): Promise<void> => {
    process.emit(signal, signal);
    throw new Error("the request has vanished");
  };
  await interruptible("it continues", work, cancel).catch(() => log.push("failure"));
  return log;
}

it("prints the innermost state, and ends the process before the work can report a failure", async () => {
  expect(await interrupt("SIGINT")).toEqual(["interrupted: it continues", "clean up", "kill SIGINT", "failure"]);
});

it.each<[NodeJS.Signals, () => Promise<string | undefined>, string]>([
  ["SIGINT", async () => "it is cancelled", "interrupted: it is cancelled"],
  ["SIGINT", async () => undefined, "interrupted: it continues"],
  ["SIGINT", () => Promise.reject(new Error("no server")), "(no server), so assume that it continues"],
  ["SIGHUP", async () => "it is cancelled", "interrupted: it continues"],
])("says only what the cluster has decided, after %s (%#)", async (signal, cancel, line) => {
  expect((await interrupt(signal, cancel))[0]).toContain(line);
});

it("leaves the report and the end to a command that has its own listener", async () => {
  process.once("SIGINT", () => undefined);
  expect(await interrupt("SIGINT", async () => "it is cancelled")).toEqual(["clean up", "failure"]);
});
