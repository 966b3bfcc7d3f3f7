import { readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join, relative } from "node:path";
import { searchPath } from "@trireme/machine";
import { type Plugin, defineConfig } from "vitest/config";
import { BaseSequencer, type TestSpecification } from "vitest/node";
import { PURGE } from "./test/e2e/schedule.ts";
import { ownState } from "./test/own-state.ts";
import { FILES_AT_ONCE, MOCKS_MODULE, ROOT, runsSideBySide, testFiles } from "./test/runner/files.ts";
import { findObstacle } from "./test/runner/needs.ts";

// No test sends a packet beyond this machine. Workers and the programs that they start inherit the variable.
process.env.TRIREME_OFFLINE = "1";
// Tests run containerd, ctr and nats-server by name.
process.env.PATH = searchPath();
process.env.NODE_COMPILE_CACHE ??= join(ROOT, ".build/compile-cache");

/** Runs files in the order of their projects and names, since a worker is reused only within its project. */
class ByName extends BaseSequencer {
  override sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const key = ({ moduleId, project }: TestSpecification): string => `${project.name} ${moduleId}`;
    return Promise.resolve(files.toSorted((a, b) => (key(a) < key(b) ? -1 : 1)));
  }
}

/** A sequencer overrides vitest's own shuffling. */
const isShuffled = process.argv.includes("--sequence.shuffle.files");

/** The suites that change the machine run only if an argument names them, as a project or in a path. */
const namedSuites = ["integration", "e2e", "containers", "machines", "applications"].filter((suite) =>
  process.argv.slice(2).some((word) => word.split(/[=/]/).includes(suite)),
);

/** The files that cannot run on this machine. */
const leftOut = ["component", "tidy", ...namedSuites]
  .flatMap(testFiles)
  .filter((file) => findObstacle(file) !== undefined);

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
 * A file that changes or measures its process or its timers gets a new one, as does one whose comment says "needs a new
 * process". The others share processes and loaded modules.
 */
const USES_PROCESS = /\bprocess\.(chdir|env|memoryUsage|on|set)|useFakeTimers|needs a new process/;

/** Node loads the modules itself, which takes a third of the CPU time of Vite's transformation. */
const native = { experimental: { viteModuleRunner: false, nodeLoader: false } };

/** Where Vite loads a test, Node still loads most libraries. A mock has no effect inside them. */
const server = { deps: { external: [/\/libs\/(?!machine|notify|system)[^/]+\/src\/index\.ts$/, /\/libs\/proto\//] } };

/** Length at which assertion messages truncate values. The CI summary shows messages but no diffs. */
const chaiConfig = { truncateThreshold: 400 };

/** Generous timeouts, to tolerate slow or stalled machines. They only prolong tests that fail. */
const common = {
  chaiConfig,
  server,
  testTimeout: 120_000,
  hookTimeout: 120_000,
  expect: { poll: { timeout: 30_000 } },
};

const slow = {
  testTimeout: 300_000,
  hookTimeout: 300_000,
  fileParallelism: false,
  globalSetup: ["test/cpu-share.ts"],
};

/** The first hook downloads Debian, and a virtual machine is emulated. */
const machines = { testTimeout: 900_000, hookTimeout: 1_800_000 };

function project(name: string, files: readonly string[], options: object = {}) {
  return { test: { name, include: files.filter((file) => !leftOut.includes(file)), ...common, ...options } };
}

const env = ownState();

/** Returns the projects of `unit` or `component`. */
function besideCode(suite: string, ...setupFiles: string[]) {
  const options = { env, setupFiles: ["test/shared-process.ts", ...setupFiles] };
  const {
    shared = [],
    isolated = [],
    mocking = [],
  } = Object.groupBy(testFiles(suite), (file) => {
    const text = readFileSync(join(ROOT, file), "utf8");
    return MOCKS_MODULE.test(text) ? "mocking" : USES_PROCESS.test(text) ? "isolated" : "shared";
  });
  return [
    project(suite, shared, { ...options, ...native, isolate: false }),
    project(`${suite}-isolated`, isolated, { ...options, ...native }),
    project(`${suite}-mocking`, mocking, options),
  ];
}

function hasOwnCluster(file: string): boolean {
  return file.startsWith("test/e2e/") && !readFileSync(join(ROOT, file), "utf8").includes("ensureCluster(");
}

/** The groups of a suite, in order. Files with their own clusters run before the shared one starts and takes CPU time. */
function slowProjects(suite: string) {
  const groups = Object.groupBy(testFiles(suite), (file) => {
    if (hasOwnCluster(file)) return "own-cluster";
    return file === PURGE ? "purge" : runsSideBySide(file) ? "side-by-side" : "alone";
  });
  return (["own-cluster", "side-by-side", "alone", "purge"] as const).map((group, index) =>
    project(`${suite}-${group}`, groups[group] ?? [], {
      ...slow,
      ...(["machines", "applications"].includes(suite) && machines),
      ...(group === "side-by-side" && { fileParallelism: true, maxWorkers: FILES_AT_ONCE }),
      sequence: { groupOrder: index + 1 },
    }),
  );
}

export default defineConfig({
  test: {
    sequence: isShuffled ? {} : { sequencer: ByName },
    // Component tests spend about half of their time waiting, so two workers keep a core busy.
    maxWorkers: (process.argv.includes("component") ? 2 : 1) * availableParallelism(),
    projects: [
      ...besideCode("unit", "test/sandbox.ts"),
      ...besideCode("component"),
      project("tidy", testFiles("tidy"), { ...native, isolate: false }),
      ...namedSuites.flatMap(slowProjects),
      { test: { name: "left-out", include: leftOut, fsModuleCache: false }, plugins: [skipWithReason] },
    ],
  },
});
