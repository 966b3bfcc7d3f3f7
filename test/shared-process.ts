/** Setup of unit and component tests. Runs before each file. */
import { flushCompileCache } from "node:module";
import * as fc from "fast-check";
import { afterAll, vi } from "vitest";

/** Seed of the property tests. Fixed, so that failures are reproducible. TRIREME_SEED=<number> overrides it. */
fc.configureGlobal({ seed: Number(process.env["TRIREME_SEED"] ?? 20_261_122) });

afterAll(() => {
  // The next file runs in the same process.
  vi.restoreAllMocks().unstubAllEnvs().unstubAllGlobals().useRealTimers();
  // Later processes then load the sources several times as fast.
  flushCompileCache();
});
