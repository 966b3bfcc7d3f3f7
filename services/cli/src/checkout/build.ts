// `node build.ts TARGET...` builds those targets of the checkout that are stale. It runs from source.
// oxlint-disable-next-line no-restricted-imports -- the stamp is created before the build
import { mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { reportFailure } from "../shared/errors/report.ts";
import { repoRoot } from "../shared/host/programs.ts";
import { createProgress } from "../shared/progress.ts";
import { NEEDED, TARGETS, type TargetName, isStale, stampFile } from "./targets.ts";
import { runStep } from "./step.ts";

/** The `sources` of the needed targets, for the quick check of the script `tri`. It exists only after a complete build. */
const BUILT_FROM = join(repoRoot(), ".build/built-from.txt");

try {
  rmSync(BUILT_FROM, { force: true });
  for (const name of process.argv.slice(2) as TargetName[]) {
    if (!isStale(name)) continue;
    const { title, script } = TARGETS[name];
    const stamp = stampFile(name);
    mkdirSync(dirname(stamp), { recursive: true });
    // The stamp gets the start time, so that changes during the build count as newer.
    writeFileSync(`${stamp}.new`, "\n");
    await runStep(title, [process.execPath, ...script], createProgress(), { cwd: repoRoot() });
    renameSync(`${stamp}.new`, stamp);
  }
  if (!NEEDED.some(isStale)) {
    writeFileSync(`${BUILT_FROM}.new`, NEEDED.flatMap((name) => TARGETS[name].sources).join("\n") + "\n", {
      flush: true,
    });
    renameSync(`${BUILT_FROM}.new`, BUILT_FROM);
  }
} catch (thrown) {
  process.exitCode = reportFailure(thrown, repoRoot());
}
