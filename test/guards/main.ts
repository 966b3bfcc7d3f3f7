/** `tri test guards [WORD...]`: removes each guard in a copy of the sources, and requires its test to fail. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestCase, type Vitest, createVitest } from "vitest/node";
import { ownState } from "../own-state.ts";
import { copyCheckout } from "../runner/copy.ts";
import { MOCKS_MODULE } from "../runner/files.ts";
import { type Guard, PLACES, type Place } from "./list.ts";

const TIMEOUT_MS = 300_000;
/** Failures that an invalid replacement or a busy machine causes. */
const NO_PROOF = /^(?:ReferenceError|SyntaxError|Error: (?:Test|Hook) timed out)/;

const words = process.argv.slice(2);
const selected = PLACES.flatMap((place) => place.guards.map((guard) => ({ ...place, ...guard }))).filter(
  ({ file, test, it }) => words.length === 0 || words.some((word) => `${file} ${test} ${it}`.includes(word)),
);

const copy = copyCheckout();

// Each run has a new process, which compiles only the changed file.
Object.assign(process.env, { TRIREME_OFFLINE: "1", NODE_COMPILE_CACHE: join(copy, ".compiled") });
const env = ownState();

async function startVitest(viteModuleRunner: boolean): Promise<Vitest> {
  const vitest = await createVitest({
    root: copy,
    config: false,
    watch: false,
    cache: false,
    reporters: [{}],
    env,
    setupFiles: ["test/shared-process.ts"],
    testTimeout: TIMEOUT_MS,
    hookTimeout: TIMEOUT_MS,
    expect: { poll: { timeout: 30_000 } },
    experimental: { viteModuleRunner, nodeLoader: false },
  });
  await vitest.standalone();
  return vitest;
}

const native = await startVitest(false);
const mocking = await startVitest(true);

/** Writes a file of the copy, and drops Vite's transformation of its old content. */
function rewrite(path: string, content: string): void {
  writeFileSync(path, content);
  mocking.invalidateFile(path);
}

/** Runs the tests whose names contain one of the titles. Returns none if the file does not load. */
async function runTests(test: string, titles: readonly string[]): Promise<TestCase[]> {
  const testNamePattern = new RegExp(titles.map((title) => title.replaceAll(/\W/g, "\\$&")).join("|"));
  const vitest = MOCKS_MODULE.test(readFileSync(join(copy, test), "utf8")) ? mocking : native;
  const specification = vitest.getRootProject().createSpecification(join(copy, test), { testNamePattern });
  await vitest.runTestSpecifications([specification]);
  return [...(specification.testModule?.children.allTests() ?? [])];
}

/** Returns why the test does not cover the guard, or undefined if it does. */
async function findGap({ file, test, it, code, without }: Place & Guard): Promise<string | undefined> {
  const path = join(copy, file);
  const parts = readFileSync(path, "utf8").split(code);
  if (parts.length !== 2) return "the code does not occur exactly once";
  rewrite(path, parts.join(without));
  const errors = (await runTests(test, [it])).flatMap((one) => one.result().errors ?? []);
  rewrite(path, parts.join(code));
  if (errors.length === 0) return "no test fails without the guard";
  return errors.map(({ name, message }) => `${name}: ${message.split("\n")[0]}`).find((one) => NO_PROOF.test(one));
}

let isGood = selected.length > 0;
for (const [test, guards] of Map.groupBy(selected, (guard) => guard.test)) {
  const titles = guards.map(({ it }) => it);
  const baseline = (await runTests(test, titles)).map((one) => ({ name: one.fullName, state: one.result().state }));
  for (const guard of guards) {
    const own = baseline.filter(({ name }) => name.includes(guard.it));
    const passes = own.length > 0 && own.every(({ state }) => state === "passed");
    const gap = passes ? await findGap(guard) : `${test} does not pass with the guard`;
    const name = `${guard.file}: ${guard.it}`;
    console.log(gap === undefined ? `ok ${name}` : `not ok ${name}: ${JSON.stringify(guard.code)}: ${gap}`);
    isGood &&= gap === undefined;
  }
}
await Promise.all([native.close(), mocking.close()]);
process.exitCode = isGood ? 0 : 1;
