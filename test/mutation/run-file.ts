/** Runs one test file up to its first failure. vitest.config.ts imports the product, and so would run the mutant. */
import { readFileSync } from "node:fs";
import { startVitest } from "vitest/node";
import { ownState } from "../own-state.ts";
import { MOCKS_MODULE } from "../runner/files.ts";

const file = process.argv[2]!;
const vitest = await startVitest([], {
  config: false,
  watch: false,
  cache: false,
  include: [file],
  bail: 1,
  env: ownState(),
  setupFiles: ["test/shared-process.ts"],
  // The caller limits the time.
  testTimeout: 0,
  hookTimeout: 0,
  expect: { poll: { timeout: 30_000 } },
  experimental: { viteModuleRunner: MOCKS_MODULE.test(readFileSync(file, "utf8")), nodeLoader: false },
});
await vitest.exit();
