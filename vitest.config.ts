import { readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join, relative } from "node:path";
import { type Plugin, defineConfig } from "vitest/config";
import { BaseSequencer, type TestSpecification } from "vitest/node";
import { PURGE, ROOT, testFiles, testPatterns } from "./test/runner/files.ts";
import { findObstacle } from "./test/runner/needs.ts";

// No test sends a packet beyond this machine. Workers and the programs that they start inherit the variable.
process.env.TRIREME_OFFLINE = "1";

/**
 * Runs files in the order of their names. Any order is correct, but this one is the fastest: `operations` has clusters of
 * its own and runs before the shared one starts, which `purge` removes. Projects are not interleaved, since a worker is
 * reused only if the next file belongs to its project.
 */
class ByName extends BaseSequencer {
  override sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = (path: string): number => (path.includes("/e2e/operations/") ? 0 : path.endsWith(PURGE) ? 2 : 1);
    const key = ({ moduleId, project }: TestSpecification): string => `${project.name} ${rank(moduleId)} ${moduleId}`;
    return Promise.resolve(files.toSorted((a, b) => (key(a) < key(b) ? -1 : 1)));
  }
}

/** A sequencer overrides vitest's own shuffling. */
const isShuffled = process.argv.includes("--sequence.shuffle.files");

/** The suites that change the machine run only if an argument names them, as a project or in a path. */
const namedSuites = ["integration", "e2e", "chaos", "machines"].filter((suite) =>
  process.argv.slice(2).some((word) => word.split(/[=/]/).includes(suite)),
);

/** The files that cannot run on this machine. */
const leftOut = ["unit", "tidy", ...namedSuites].flatMap(testFiles).filter((file) => findObstacle(file) !== undefined);

/** Replaces each of these files by one skipped test, and prints the reason. */
const skipWithReason: Plugin = {
  name: "skip-with-reason",
  enforce: "pre",
  load(path) {
    const file = relative(ROOT, path);
    if (!leftOut.includes(file)) return undefined;
    const reason = JSON.stringify(`left out, ${findObstacle(file)?.reason}`);
    return `import { it } from "vitest"; console.warn(${reason}); it("all tests", ({ skip }) => skip(${reason}));`;
  },
};

/**
 * A unit test that changes or measures its process gets a new one, as does one whose comment says "needs a new process".
 * The others share processes and loaded modules.
 */
const USES_PROCESS =
  /\bvi\s*\.(mock|doMock|spyOn|stub|useFakeTimers)|\bprocess\.(chdir|env|memoryUsage|on|set)|needs a new process/;
const isolated = testFiles("unit").filter((file) => USES_PROCESS.test(readFileSync(join(ROOT, file), "utf8")));

/** Node loads the modules itself, which takes a third of the CPU time of Vite's transformation. */
const shared = { isolate: false, experimental: { viteModuleRunner: false, nodeLoader: false } };

/** Length at which assertion messages truncate values. The CI summary shows messages but no diffs. */
const chaiConfig = { truncateThreshold: 400 };

/** Generous timeouts, to tolerate slow or stalled machines. They only prolong tests that fail. */
const common = { chaiConfig, testTimeout: 120_000, hookTimeout: 120_000, expect: { poll: { timeout: 30_000 } } };

const unit = { ...common, setupFiles: ["test/property-seed.ts"] };

const slow = {
  ...common,
  testTimeout: 300_000,
  hookTimeout: 300_000,
  fileParallelism: false,
  globalSetup: ["test/cpu-share.ts"],
};

/** The first hook downloads Debian, and a virtual machine is emulated. */
const machines = { testTimeout: 900_000, hookTimeout: 1_800_000 };

function suiteProject(name: string, except: readonly string[] = []) {
  return { name, include: testPatterns(name), exclude: [...leftOut, ...except, "**/node_modules/**"] };
}

export default defineConfig({
  test: {
    sequence: isShuffled ? {} : { sequencer: ByName },
    // Unit tests spend about half of their time waiting, so two workers keep a core busy.
    maxWorkers: 2 * availableParallelism(),
    projects: [
      { test: { ...suiteProject("unit", isolated), ...unit, ...shared } },
      { test: { name: "unit-isolated", include: isolated, exclude: leftOut, ...unit } },
      { test: { ...suiteProject("tidy"), ...common } },
      ...namedSuites.map((name) => ({
        test: { ...suiteProject(name), ...slow, ...(name === "machines" && machines) },
      })),
      { test: { name: "left-out", include: leftOut, fsModuleCache: false }, plugins: [skipWithReason] },
    ],
  },
});
