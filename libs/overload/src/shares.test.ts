import { setImmediate as settle } from "node:timers/promises";
import { expect, it } from "vitest";
import { type ShareBounds, Shares } from "./shares.ts";

/** The first letter of a job is its group. */
function setUp(bounds: ShareBounds) {
  const shares = new Shares(bounds);
  const jobs = new Map<string, () => void>();
  return {
    shares,
    run: (name: string, signal?: AbortSignal) =>
      shares.run(name[0]!, () => new Promise<void>((resolve) => jobs.set(name, resolve)), signal),
    finish: (name: string) => settle(jobs.get(name)!()),
    started: () => [...jobs.keys()].join(" "),
  };
}

it("leaves slots for others while the jobs of one group hang", async () => {
  const { run, finish, started } = setUp({ total: 3, perGroup: 2 });
  for (const name of ["a1", "a2", "a3", "b1", "b2"]) void run(name);
  expect(started()).toBe("a1 a2 b1");
  await finish("b1");
  expect(started()).toBe("a1 a2 b1 b2");
  await finish("a1");
  expect(started()).toBe("a1 a2 b1 b2 a3");
});

it("serves waiting groups round-robin", async () => {
  const { run, finish, started } = setUp({ total: 1 });
  for (const name of ["a1", "a2", "a3", "b1", "b2"]) void run(name);
  for (const name of ["a1", "a2", "b1", "a3"]) await finish(name);
  expect(started()).toBe("a1 a2 b1 a3 b2");
});

it("bounds the queue of each group, and removes cancelled jobs from it", async () => {
  const { run, finish, started } = setUp({ total: 1, waiting: 1 });
  const abort = new AbortController();
  void run("a1");
  const cancelled = run("a2", abort.signal);
  await expect(run("a3")).rejects.toMatchObject({ code: "TooManyRequests" });
  void run("b1");
  abort.abort();
  await expect(cancelled).rejects.toThrow("aborted");
  void run("a4");
  for (const name of ["a1", "b1"]) await finish(name);
  expect(started()).toBe("a1 b1 a4");
});

it("releases the slot of a failed job", async () => {
  const { shares } = setUp({ total: 1 });
  await expect(shares.run("a", () => Promise.reject(new Error("failed")))).rejects.toThrow("failed");
  expect(shares.used).toBe(0);
});
