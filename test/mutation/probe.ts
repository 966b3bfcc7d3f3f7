/** Loaded into each process of a control. Appends the ID of each mutant whose code runs to a file. */
import { appendFileSync } from "node:fs";

const file = process.env["TRIREME_EXECUTED_MUTANTS"]!;

// Writes at once, since a test may kill its processes.
const counters = new Proxy<Record<string, number>>(
  {},
  {
    set(counts, id: string, count: number) {
      if (count === 1) appendFileSync(file, `${id}\n`);
      counts[id] = count;
      return true;
    },
  },
);
Reflect.set(globalThis, "__stryker__", { mutantCoverage: { static: counters, perTest: {} } });
