import { globSync } from "node:fs";
import { defineConfig } from "vitest/config";
import { BaseSequencer, type TestSpecification } from "vitest/node";

// No test sends a packet beyond this machine. Workers and the programs that they start inherit the variable.
process.env.TRIREME_OFFLINE = "1";

/**
 * Runs files in the order of their names. Any order is correct, but this one is the fastest: `operations` has clusters of
 * its own and runs before the shared one starts, which `purge` removes. Projects are not interleaved, since a worker is
 * reused only if the next file belongs to its project.
 */
class ByName extends BaseSequencer {
  override sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = (path: string): number =>
      path.includes("/e2e/operations/") ? 0 : path.endsWith("/purge.test.ts") ? 2 : 1;
    const key = ({ moduleId, project }: TestSpecification): string => `${project.name} ${rank(moduleId)} ${moduleId}`;
    return Promise.resolve(files.toSorted((a, b) => (key(a) < key(b) ? -1 : 1)));
  }
}

/** A sequencer overrides vitest's own shuffling. */
const isShuffled = process.argv.includes("--sequence.shuffle.files");

/** Tests that can run without isolation, because they use no servers, module mocks or memory measurements. */
const PURE = globSync(
  [
    "libs/{api,api-machinery,base,cel,compose,controller,extensions,history,mvcc,raft,scheduling}/{src,testing}/**/*.test.ts",
    "services/{controllers,node-agent,scheduler}/src/**/*.test.ts",
    "services/apiserver/src/{admission,auth,bootstrap,registry,relay,request,storage}/**/*.test.ts",
  ],
  {
    cwd: import.meta.dirname,
    exclude: [
      "**/{acme,backups,oidc,streams}/**",
      "**/{authenticator,checks,enforcer,haproxy,idle-collection,renewal,volumes}.test.ts",
    ],
  },
);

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

export default defineConfig({
  test: {
    sequence: isShuffled ? {} : { sequencer: ByName },
    projects: [
      { test: { name: "unit-pure", include: PURE, isolate: false, ...unit } },
      {
        test: {
          name: "unit",
          include: [
            "libs/*/{src,testing}/**/*.test.ts",
            "services/*/{src,testing}/**/*.test.ts",
            "deploy/**/*.test.ts",
            "test/{bench,faults,guarantees,runner,sim}/**/*.test.ts",
          ],
          exclude: [...PURE, "**/node_modules/**"],
          ...unit,
        },
      },
      { test: { name: "tidy", include: ["test/tidy/**/*.test.ts"], ...common } },
      { test: { name: "integration", include: ["test/integration/**/*.test.ts"], ...slow } },
      { test: { name: "chaos", include: ["test/chaos/**/*.test.ts"], ...slow } },
      { test: { name: "machines", include: ["test/machines/**/*.test.ts"], ...slow, ...machines } },
      { test: { name: "e2e", include: ["test/e2e/**/*.test.ts"], ...slow } },
    ],
  },
});
