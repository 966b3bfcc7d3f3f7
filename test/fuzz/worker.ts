/** The thread that fuzzes one target. It continues after a finding, and reports each place once. */
import { hash } from "node:crypto";
import { globSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setImmediate as nextTurn } from "node:timers/promises";
import { workerData } from "node:worker_threads";
import { collectCoverage, coveredEdges, instrumentImports, resetCounters } from "./coverage.ts";
import { mutate, pick } from "./mutate.ts";
import { type Job, OUTPUT, type Target, saveFinding } from "./target.ts";

/** The limit of CPU time for one input. */
const STALL_SECONDS = 1;
/** Slower or larger inputs are not mutated further, because their descendants would take most of the time. */
const SLOW_SECONDS = 0.02;
const LARGE_BYTES = 4500;

const { name, minutes, input, inputLength, executions } = workerData as Job;
// The timers of the apiserver do not keep a thread alive.
setInterval(() => {}, 60_000);
const literals = instrumentImports();
const target = (await import(`./targets/${name}.ts`)) as Target;
const words = ["__proto__", "constructor", "null", "-1", "9223372036854775808", ...literals];
const places = new Set<string>();

const builtIns = (): number => [Object, Object.prototype, Array.prototype].flatMap(Reflect.ownKeys).length;
let properties = builtIns();

function cpuSeconds(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1e6;
}

/** Returns whether the input is worth mutating. */
async function execute(data: Buffer): Promise<boolean> {
  const report = (problem: string): void => {
    const place = /^ +at .*\.ts:.*/m.exec(problem)?.[0] ?? problem;
    if (!places.has(place)) saveFinding(name, data, problem);
    places.add(place);
  };
  inputLength[0] = data.copy(input);
  executions[0]!++;
  const before = cpuSeconds();
  try {
    await target.run(Buffer.from(data));
  } catch (thrown) {
    report((thrown as Error).stack ?? String(thrown));
  }
  await nextTurn();
  const seconds = cpuSeconds() - before;
  if (seconds > STALL_SECONDS) report(`stalled for ${Math.round(seconds)} s of CPU time`);
  if (properties !== (properties = builtIns())) report("changed a built-in prototype");
  return collectCoverage() && seconds < SLOW_SECONDS && data.length < LARGE_BYTES;
}

mkdirSync(join(OUTPUT, name, "corpus"), { recursive: true });
resetCounters();
const start = cpuSeconds();
const corpus: Buffer[] = target.seeds.map((seed) => Buffer.from(seed));
for (const seed of corpus) await execute(seed);
for (const file of globSync(join(OUTPUT, name, "*/*"))) {
  const data = readFileSync(file);
  if (await execute(data)) corpus.push(data);
}
while (cpuSeconds() - start < minutes * 60) {
  // Short inputs run faster.
  const a = pick(corpus);
  const b = pick(corpus);
  const data = mutate(a.length < b.length ? a : b, pick(corpus), words);
  if (!(await execute(data))) continue;
  corpus.push(data);
  writeFileSync(join(OUTPUT, name, "corpus", hash("sha1", data)), data);
}
const seconds = Math.round(cpuSeconds() - start);
console.log(`${name}: ${executions[0]} inputs in ${seconds} s of CPU time covered ${coveredEdges()} edges`);
process.exit(places.size === 0 ? 0 : 1);
