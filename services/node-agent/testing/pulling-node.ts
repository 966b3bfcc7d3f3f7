/**
 * A node in a network namespace of its own. Takes its folder and its cgroup, and runs one JSON command of each input
 * line. It accepts connections at all its addresses.
 */
import { once } from "node:events";
import { createServer } from "node:net";
import { createInterface } from "node:readline";
import { ManualClock } from "@trireme/base";
import { DEFAULT_RANGES } from "@trireme/machine";
import { PullFilter } from "../src/traffic/pull-filter.ts";

const [dir = "", cgroup = ""] = process.argv.slice(2);
const warnings: string[] = [];
const warn = (reason: string, message: string): void => void warnings.push(`${reason}: ${message}`);
const clock = new ManualClock();
const running: (() => Promise<void>)[] = [];
const filter = new PullFilter({ dir, cgroupParent: `${cgroup}/pods`, ranges: DEFAULT_RANGES, warn, clock });

const COMMANDS = {
  listen: (ports: number[]) =>
    Promise.all(ports.map((port) => once(createServer((socket) => socket.destroy()).listen(port, "::"), "listening"))),
  /** Starts a pull. */
  pull: () =>
    new Promise<void>((started) => {
      const { promise, resolve } = Promise.withResolvers<void>();
      const pull = filter.run(() => {
        started();
        return promise;
      });
      running.push(async () => {
        resolve();
        await pull;
      });
    }),
  /** Ends all pulls, and lets a minute pass. */
  async end() {
    for (const end of running.splice(0)) await end();
    clock.advance(60_000);
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const [name, ports] = JSON.parse(line) as [keyof typeof COMMANDS, number[]];
  await COMMANDS[name](ports);
  process.stdout.write(`${JSON.stringify(warnings.splice(0))}\n`);
}
process.exit(0);
