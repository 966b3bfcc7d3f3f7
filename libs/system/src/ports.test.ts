import type { Server } from "node:net";
import { expect, it } from "vitest";
import { listenOnPair } from "./ports.ts";

/** A kernel that assigns the ports 10, 20 and so on. */
function kernel(isTaken: (port: number) => boolean) {
  const open = new Set<number>();
  let assigned = 0;
  const listen = async (wanted: number): Promise<Server> => {
    if (isTaken(wanted)) throw new Error("taken");
    const port = wanted || (assigned += 10);
    open.add(port);
    return { address: () => ({ port }), close: () => open.delete(port) } as unknown as Server;
  };
  return { listen, open };
}

it("tries another pair if the second port is taken", async () => {
  const { listen, open } = kernel((port) => port === 11);
  await listenOnPair(listen);
  expect([...open]).toEqual([20, 21]);
});

it("fails if no pair is free, and leaves no port open", async () => {
  const { listen, open } = kernel((port) => port !== 0);
  await expect(listenOnPair(listen)).rejects.toThrow("taken");
  expect(open.size).toBe(0);
});
